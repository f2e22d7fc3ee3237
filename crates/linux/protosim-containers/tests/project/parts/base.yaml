services:
  base:
    build: ./context
    environment: { INHERITED: a, REPLACED: old }
    volumes: ["./inherited:/inherited", "./old:/replaced"]
