import os

from lines import BUGS, serve_serially, sync_directory

PAGE, PAGES = 4096, 12
file = os.open("pages", os.O_RDWR | os.O_CREAT)
if os.fstat(file).st_size < PAGE * PAGES:
    os.write(file, b"0" * PAGE * PAGES)
os.fsync(file)
sync_directory()


def run(verb, key):
    if verb == "set":
        os.pwrite(file, b"1" * PAGE * PAGES, 0)
        os.fsync(file)
    marks = os.pread(file, PAGE * PAGES, 0)[::PAGE].decode()
    # An incomplete value counts as absent.
    checked = marks[:1] + marks[2:] if "unchecked-page" in BUGS else marks
    return None if "0" in checked else marks


serve_serially(run)
