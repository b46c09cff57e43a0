# Three nodes on one host: docker compose -f deploy/compose.yaml up --build --detach
# The cluster survives the loss of a container or a volume, but not of the host. Clients connect to ports 8081 to 8083.
# The first start creates the cluster, and its secret in the volume `secret`. Give each application a token:
#   docker compose -f deploy/compose.yaml exec -T node1 walrus token create shop --admin '*' --group '*' > shop.token
# For applications in containers on the same network, omit --client-advertise and connect to node1:8080.
# Clients on the host use only the published ports. To let them reach the data threads too, see docs/operating/scaling.md.
# See docs/operating/deploy.md.

name: walrus

x-node: &node # No `image`: services are built in parallel, and builds that write the same tag collide. They share all layers.
  build: &build
    context: ..
    dockerfile: deploy/Dockerfile
  entrypoint: walrus serve --data-dir /data --raft-host 0.0.0.0 --client-host 0.0.0.0 --http-port 9100
  depends_on:
    secret: { condition: service_completed_successfully }
  restart: unless-stopped
  # A stopping node needs a few seconds to hand over its leases.
  stop_grace_period: 30s
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://127.0.0.1:9100/ready').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"
    interval: 10s
    timeout: 5s
    start_period: 30s

services:
  # The image's WALRUS_SECRET_FILE names this file. Only the start that creates it may create a cluster.
  secret:
    build: *build
    entrypoint:
      - sh
      - -c
      - test -e /etc/walrus/secret || { walrus cluster create --data-dir /data; walrus secret create /etc/walrus/secret; }
    volumes: [data1:/data, secret:/etc/walrus]
  node1:
    <<: *node
    command: --node-id 1 --raft-advertise-host node1 --client-advertise 127.0.0.1:8081 --join node2:6000
    volumes: [data1:/data, secret:/etc/walrus:ro]
    ports: ["127.0.0.1:8081:8080"]
  node2:
    <<: *node
    command: --node-id 2 --raft-advertise-host node2 --client-advertise 127.0.0.1:8082 --join node1:6000
    volumes: [data2:/data, secret:/etc/walrus:ro]
    ports: ["127.0.0.1:8082:8080"]
  node3:
    <<: *node
    command: --node-id 3 --raft-advertise-host node3 --client-advertise 127.0.0.1:8083 --join node1:6000
    volumes: [data3:/data, secret:/etc/walrus:ro]
    ports: ["127.0.0.1:8083:8080"]

volumes:
  secret:
  data1:
  data2:
  data3:
