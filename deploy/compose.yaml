# Three brokers for development, without authentication. See docs/operate/deploy.md.
name: eastguard

x-broker: &broker
  build: { context: .., dockerfile: deploy/Dockerfile }
  init: true
  restart: on-failure:5
  stop_grace_period: 60s

x-environment: &environment
  EASTGUARD_AUTH: "off"
  EASTGUARD_JOIN_SEED_NODES: broker-1:2922,broker-2:2922,broker-3:2922
  EASTGUARD_KAFKA_PORT: "9092"
  EASTGUARD_ADVERTISE_KAFKA_HOST: 127.0.0.1

services:
  broker-1:
    <<: *broker
    hostname: broker-1
    environment:
      <<: *environment
      EASTGUARD_ADVERTISE_HOST: broker-1
      EASTGUARD_ADVERTISE_KAFKA_PORT: "19092"
    ports: ["127.0.0.1:19092:9092", "127.0.0.1:12924:2924"]
    volumes: ["broker-1:/var/lib/eastguard"]

  broker-2:
    <<: *broker
    hostname: broker-2
    environment:
      <<: *environment
      EASTGUARD_ADVERTISE_HOST: broker-2
      EASTGUARD_ADVERTISE_KAFKA_PORT: "29092"
    ports: ["127.0.0.1:29092:9092", "127.0.0.1:22924:2924"]
    volumes: ["broker-2:/var/lib/eastguard"]

  broker-3:
    <<: *broker
    hostname: broker-3
    environment:
      <<: *environment
      EASTGUARD_ADVERTISE_HOST: broker-3
      EASTGUARD_ADVERTISE_KAFKA_PORT: "39092"
    ports: ["127.0.0.1:39092:9092", "127.0.0.1:32924:2924"]
    volumes: ["broker-3:/var/lib/eastguard"]

volumes:
  broker-1:
  broker-2:
  broker-3:
