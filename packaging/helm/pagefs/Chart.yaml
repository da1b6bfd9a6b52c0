apiVersion: v2
name: pagefs
description: Volumes for stock Postgres that clone in milliseconds, from any moment, and follow a pod to any node
type: application
version: 0.9.0
appVersion: "0.9"
kubeVersion: ">=1.28.0-0"
keywords: [postgres, storage, csi]
