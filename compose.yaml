# Three nodes on one machine, to try a cluster. See docs/how-to/deploy/docker.md.
#
# Start: docker compose up --detach --wait
# Stop: docker compose down (add --volumes to delete the data)
#
# The nodes advertise localhost, so run `remex status -e localhost:7777` on the host, not in a container.
#
# To add a fourth node:
#   docker run --detach --name node-4 --network dockerraft --volume node-4:/var/lib/remex --env REMEX_NAME=node-4 \
#     --env REMEX_PEER_ADVERTISE=node-4:7481 --env REMEX_JOIN=node-1:7481,node-2:7481,node-3:7481 remex:0.7.0
#
# If the machine fails, all three nodes fail. For production see docs/how-to/deploy/README.md.

name: remex

x-node: &node
  image: remex:0.7.0
  # node-1 builds the image for all nodes. No registry has it.
  pull_policy: never
  restart: unless-stopped
  # A node transfers its leadership and finishes its requests within 10 s.
  stop_grace_period: 15s
  networks: [dockerraft]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  # These settings are the same for every node and at every start. See docs/how-to/operations.md.
  REMEX_JOIN: node-1:7481,node-2:7481,node-3:7481
  REMEX_EXPECT: "3"
  # The shell that starts the cluster can set other limits for keys and values.
  REMEX_MAX_KEY_CHARS: ${REMEX_MAX_KEY_CHARS:-4096}
  REMEX_MAX_VALUE_BYTES: ${REMEX_MAX_VALUE_BYTES:-1536KiB}

services:
  node-1:
    <<: *node
    build: .
    hostname: node-1
    environment:
      <<: *settings
      REMEX_NAME: node-1
      REMEX_PEER_ADVERTISE: node-1:7481
      # The URL for clients, which run on this machine.
      REMEX_ADVERTISE: http://localhost:7777
    ports: ["127.0.0.1:7777:7480"]
    volumes: ["node-1:/var/lib/remex"]

  node-2:
    <<: *node
    hostname: node-2
    environment:
      <<: *settings
      REMEX_NAME: node-2
      REMEX_PEER_ADVERTISE: node-2:7481
      REMEX_ADVERTISE: http://localhost:7778
    ports: ["127.0.0.1:7778:7480"]
    volumes: ["node-2:/var/lib/remex"]

  node-3:
    <<: *node
    hostname: node-3
    environment:
      <<: *settings
      REMEX_NAME: node-3
      REMEX_PEER_ADVERTISE: node-3:7481
      REMEX_ADVERTISE: http://localhost:7779
    ports: ["127.0.0.1:7779:7480"]
    volumes: ["node-3:/var/lib/remex"]

networks:
  dockerraft:
    name: dockerraft

volumes:
  node-1:
  node-2:
  node-3:
