# A volume, Postgres and a gateway in one container. docs/guides/install.md explains it.
services:
  pagefs:
    image: localhost/pagefs
    container_name: pagefs
    # Options for pagefs-gateway may follow, such as --host, db.example.org.
    command: [/usr/share/pagefs/all-in-one.sh]
    environment:
      POSTGRES_DB: app # the name of the volume, of the database and of its owner
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD} # the owner's; without it, port 5432 admits nobody
    ports: # remove "127.0.0.1:" to serve other machines
      - 127.0.0.1:5432:5432 # Postgres on the branch main
      - 127.0.0.1:6543:6543 # the gateway's databases
      - 127.0.0.1:8433:8433 # its API and its page
    volumes:
      - data:/var/lib/pagefs
    tmpfs:
      - /run
    devices:
      - /dev/fuse
    cap_add:
      - SYS_ADMIN # to mount, and to give each copy its own namespaces
      - SYS_PTRACE # to see which servers use the mount
      - NET_ADMIN # to bring up loopback in a copy's network namespace
    security_opt:
      - apparmor=unconfined # the default profile forbids mounts
    shm_size: 1g
    stop_grace_period: 2m

volumes:
  data:
