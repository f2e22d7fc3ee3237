name: shop
services:
  active:
    profiles:
      - chosen
    image: a
    networks:
      default: null
  forms:
    build:
      context: ./project/parts/context
      dockerfile: Dockerfile
      args:
        A: b
        TAG: v1
    configs:
      - source: settings
    depends_on:
      included:
        condition: service_started
        restart: true
        required: true
      values:
        condition: service_started
        required: true
    environment:
      INHERITED: a
      OWN: a=b
      REPLACED: new
    expose:
      - 5000-5001
    extra_hosts:
      - fixed=10.0.0.9
      - gateway=host-gateway
    links:
      - included:alias
    networks:
      back: null
    ports:
      - mode: ingress
        target: 80
        protocol: tcp
      - mode: ingress
        target: 81
        published: "8080"
        protocol: tcp
      - mode: ingress
        host_ip: 127.0.0.1
        target: 90
        published: "9000"
        protocol: udp
      - mode: ingress
        host_ip: 127.0.0.1
        target: 91
        published: "9001"
        protocol: udp
      - mode: ingress
        host_ip: ::1
        target: 70
        published: 7000-7005
        protocol: tcp
      - mode: ingress
        host_ip: 127.0.0.1
        target: 60
        protocol: tcp
    secrets:
      - source: token
        target: /run/secrets/token
      - source: token
        target: other
    tmpfs:
      - /run:size=1m
    volumes:
      - type: bind
        source: ./project/parts/inherited
        target: /inherited
        bind: {}
      - type: bind
        source: ./project
        target: /replaced
        bind: {}
      - type: volume
        target: /anonymous
        volume: {}
      - type: volume
        source: data
        target: /data
        read_only: true
        volume:
          nocopy: true
      - type: bind
        source: ./up
        target: /up
        bind: {}
  included:
    image: included:v1
    networks:
      default: null
    volumes:
      - type: bind
        source: ./project/parts/here
        target: /here
        bind: {}
  overridden:
    cap_add:
      - NET_ADMIN
      - SYS_TIME
    command:
      - new
    depends_on:
      active:
        condition: service_started
        required: true
      forms:
        condition: service_started
        required: true
      values:
        condition: service_started
        required: true
    deploy:
      replicas: 2
    environment:
      ADDED: "1"
      SHARED: "1"
    expose:
      - "2"
      - "4"
    image: app:v1
    networks:
      default: null
    ports:
      - mode: ingress
        target: 3
        published: "3"
        protocol: tcp
    restart: on-failure:3
    volumes_from:
      - forms:ro
  values:
    command:
      - sh
      - -c
      - echo $$HOME
      - a "b" c
      - d e
      - ""
      - '#f'
    entrypoint: []
    environment:
      COLON: value
      DATE_LIKE: 01-02
      DOUBLE: |-
        v1 $$TAG "x"
        a b#c
        second line
      FLAG: "true"
      JSON: '{"a": 1}'
      NAME: shop
      NESTED: v1--set-v1.$$TAG-$$ 5
      OCTAL: "493"
      OF_SERVICE: 'yes'
      PLAIN: a b#c
      PROJECT: shop
      SHARED: "1"
      SINGLE: $$TAG \n it's
      TAG: v1
      UNSET: null
      VERSION: "1.1"
      WORD: 'yes'
    healthcheck:
      test:
        - CMD-SHELL
        - exit 0
      timeout: 1.5s
      interval: 1m30s
      retries: 2
    image: app:v1
    networks:
      default: null
    restart: on-failure:3
    ulimits:
      memlock: -1
      nofile:
        soft: 10
        hard: 20
networks:
  back:
    name: shop_back
  default:
    name: shop_default
volumes:
  data:
    name: shop_data
secrets:
  token:
    name: shop_token
    file: ./project/values.env
configs:
  settings:
    name: shop_settings
    content: tag=v1
x-common:
  environment:
    SHARED: "1"
  image: app:v1
  restart: on-failure:3
