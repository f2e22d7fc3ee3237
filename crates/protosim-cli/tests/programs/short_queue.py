"""A queue in a Redis list. It never retries a job, and runs an ID as often as it is submitted."""

import socket

import protosim_job


def call(command):
    """Returns the last line of the reply."""
    with socket.create_connection(("localhost", 6379)) as redis:
        redis.sendall(f"{command}\r\n".encode())
        return redis.recv(999).split()[-1].decode()


def submit(job):
    call(f"RPUSH jobs {job}")


if __name__ == "__main__":
    while True:
        try:
            protosim_job.run(call("BLPOP jobs 0"))
        except protosim_job.JobError as error:
            print(error, flush=True)
