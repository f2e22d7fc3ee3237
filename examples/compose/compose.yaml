services:
  web:
    build: { context: app, target: web }
    ports: ["8080:8000"]
    restart: unless-stopped
    depends_on: &backends
      migrate: { condition: service_completed_successfully }
      queue: { condition: service_healthy }

  worker:
    build: { context: app, target: worker }
    init: true
    restart: unless-stopped
    depends_on: *backends

  migrate:
    image: postgres:15
    entrypoint: psql -h db -U postgres -c "create table if not exists shipments (id int primary key)"
    depends_on:
      db: { condition: service_healthy }

  db:
    image: postgres:15
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h db -U postgres
      interval: 2s

  queue:
    image: redis:7
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s

volumes:
  data:
