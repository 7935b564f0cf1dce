# A ring of three nodes, and a fourth that joins on request. Clients on this machine reach them on ports 8001 to 8004.
name: concord

x-node: &node # n1 builds the image, and the others use it.
  image: concord
  pull_policy: never
  restart: unless-stopped
  # Time for the node to finish its requests before it stops.
  stop_grace_period: 30s
  # With --agree, each restart of etcd leaves a process that only an init program can reap.
  init: true
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  secrets: [cluster.key, tokens]
  # /readyz returns 503 until the node has reached its peers or timed out waiting for them, and a new node holds its share.
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8001/readyz').then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))"]
    interval: 10s
    timeout: 5s
    start_period: 30s

x-settings: &settings
  CONCORD_COPIES: 3
  CONCORD_CLUSTER_KEY_FILE: /run/secrets/cluster.key
  CONCORD_TOKEN_FILE: /run/secrets/tokens
  # The traffic stays on this machine: the ports are published only on 127.0.0.1. Use certificates before you publish them further.
  CONCORD_CLEAR_TEXT: 1

services:
  n1:
    <<: *node
    build:
      context: ../..
      dockerfile: examples/containers/Containerfile
    pull_policy: build
    environment:
      <<: *settings
      CONCORD_ID: n1
      CONCORD_ADDRESS: http://n1:8001
      CONCORD_PEERS: http://n2:8001,http://n3:8001
      CONCORD_EVERY: 1d
      CONCORD_KEEP: 7
      CONCORD_BACKUPS: /backups
    ports: ["127.0.0.1:8001:8001"]
    volumes: ["n1:/data", "backups:/backups"]
  n2:
    <<: *node
    environment:
      <<: *settings
      CONCORD_ID: n2
      CONCORD_ADDRESS: http://n2:8001
      CONCORD_PEERS: http://n1:8001,http://n3:8001
    ports: ["127.0.0.1:8002:8001"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment:
      <<: *settings
      CONCORD_ID: n3
      CONCORD_ADDRESS: http://n3:8001
      CONCORD_PEERS: http://n1:8001,http://n2:8001
    ports: ["127.0.0.1:8003:8001"]
    volumes: ["n3:/data"]
  n4:
    <<: *node
    # Starts only when it is named.
    profiles: [more]
    environment:
      <<: *settings
      CONCORD_ID: n4
      CONCORD_ADDRESS: http://n4:8001
      CONCORD_JOIN: http://n1:8001
    ports: ["127.0.0.1:8004:8001"]
    volumes: ["n4:/data"]

secrets:
  cluster.key:
    file: ./secrets/cluster.key
  tokens:
    file: ./secrets/node-tokens

volumes:
  n1:
  n2:
  n3:
  n4:
  backups:
