services:
  db:
    image: busybox
    init: true
    ports: ["8080:80"]
    command: httpd -f
  worker:
    image: python:3-slim
    init: true
    depends_on: [db]
    command:
      - python3
      - -c
      - |
        import os, socket, time
        while True:
            time.sleep(0.5)
            try:
                socket.create_connection(("db", 80), 1).close()
            except socket.gaierror:
                if os.environ["BUGS"] == "lookup-error":
                    raise
            except OSError:
                pass
