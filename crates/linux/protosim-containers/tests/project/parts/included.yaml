services:
  included:
    image: included:${TAG}
    volumes: ["./here:/here"]
