services:
  a: &backend
    image: busybox
    init: true
    expose: [80]
    command: sh -c 'echo a >index.html; exec httpd -f'
  b:
    <<: *backend
    command: sh -c 'echo b >index.html; exec httpd -f'
  proxy:
    image: busybox
    init: true
    depends_on: [a]
    restart: always
    ports: ["8080:80"]
    command:
      - sh
      - -c
      - |
        upstream=a
        if [ $$BUGS = resolves-once ]; then
          upstream=$$(nslookup -type=a a | awk '/^Address: / { print $$2 }')
          test -n "$$upstream" || exit 1
        fi
        exec nc -ll -p 80 -e nc $$upstream 80
