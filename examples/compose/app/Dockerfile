FROM python:3-slim AS base
COPY *.py /app/
USER 1000

FROM base AS web
CMD ["python3", "/app/web.py"]

FROM base AS worker
CMD ["python3", "/app/worker.py"]
