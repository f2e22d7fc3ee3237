services:
  overridden:
    command: [new]
    environment: [ADDED=1]
    ports: !override ["3:3"]
    expose: [4]
    cap_add: [SYS_TIME]
    pid: !reset null
    depends_on: [values, active]
