"""Python runs this at its start. It patches web frameworks and databases as they are imported."""

import os
import sys

# After each module has been imported, this function of a module of `protosim_web` gets it.
HOOKS = {
    "_pytest.config": ("runners", "patch_pytest"),
    "unittest.case": ("runners", "patch_unittest"),
    "django.core.handlers.wsgi": ("django", "patch_handler"),
    "django.db.backends.base.base": ("django", "patch_connection"),
    "django.db.backends.utils": ("django", "patch_cursor"),
    "django.test.client": ("django", "patch_client"),
    "flask": ("flask", "patch"),
    "fastapi": ("asgi", "patch_fastapi"),
    "starlette.applications": ("asgi", "patch_starlette"),
    "sqlalchemy.orm": ("sqlalchemy", "patch"),
    "sqlite3.dbapi2": ("sqlite", "patch"),
}

# The names of those modules' packages in the summary.
PACKAGES = {
    "_pytest": "pytest",
    "django": "Django",
    "fastapi": "FastAPI",
    "flask": "Flask",
    "sqlalchemy": "SQLAlchemy",
    "sqlite3": "sqlite3",
    "starlette": "Starlette",
    "unittest": "unittest",
}


class Finder:
    """Lets the other finders do the work, and adds a hook to the loader that they return."""

    def find_spec(self, name, path=None, target=None):
        if name not in HOOKS:
            return None
        specs = (other.find_spec(name, path, target) for other in sys.meta_path if other is not self)
        spec = next(filter(None, specs), None)
        if spec is not None:
            spec.loader = Loader(spec.loader)
        return spec


class Loader:
    def __init__(self, original):
        self.original = original

    def __getattr__(self, name):
        return getattr(self.original, name)

    def exec_module(self, module):
        self.original.exec_module(module)
        attach(module)


def attach(module):
    """Patches a module. If that fails, the tests go on, and the summary names the package."""
    plugin, function = HOOKS[module.__name__]
    try:
        getattr(__import__(f"protosim_web.{plugin}", fromlist=[function]), function)(module)
    except (AttributeError, ImportError):
        from protosim_web import channel

        package = module.__name__.partition(".")[0]
        channel.send("unsupported", runner=PACKAGES[package], version=version_of(package))


def version_of(package):
    """Reads no attribute through `__getattr__`, with which Flask would print a warning."""
    if package in ("sqlite3", "unittest"):
        return sys.version.split()[0]
    version = vars(sys.modules[package]).get("__version__")
    if version is not None:
        return str(version)
    try:
        from importlib import metadata

        return metadata.version(package)
    # This includes the error for a package without metadata.
    except ImportError:
        return None


def run_hidden_sitecustomize():
    """An installation may have a module of this name too."""
    from importlib.machinery import PathFinder
    from importlib.util import module_from_spec

    later = sys.path[sys.path.index(os.path.dirname(__file__)) + 1 :]
    spec = PathFinder.find_spec("sitecustomize", later)
    if spec is not None and not os.path.isdir(f"{os.path.dirname(spec.origin)}/protosim_web"):
        spec.loader.exec_module(module_from_spec(spec))


sys.meta_path.insert(0, Finder())
run_hidden_sitecustomize()
