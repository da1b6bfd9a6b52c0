# shellcheck shell=bash
# The environment of all tests. It hides the user's keys for Azure and Google, and points the
# services that pagefs would ask by default at a port of this machine where nobody listens.
unset "${!AZURE_@}" "${!GOOGLE_@}" "${!GS_@}" IDENTITY_ENDPOINT IDENTITY_HEADER
unset "${!CLOUDSDK_@}" {AWS,REQUESTS,CURL}_CA_BUNDLE
export AZURE_STORAGE_SERVICE_ENDPOINT=http://127.0.0.1:1 AZURE_AUTHORITY_HOST=http://127.0.0.1:1
export AZURE_POD_IDENTITY_AUTHORITY_HOST=http://127.0.0.1:1
export STORAGE_EMULATOR_HOST=http://127.0.0.1:1 GCE_METADATA_HOST=127.0.0.1:1
export CLOUDSDK_CONFIG=/nonexistent AZURE_CONFIG_DIR=/dev/null
export AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1
