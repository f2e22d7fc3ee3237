"""Flask, whose test client calls the application as any WSGI server would."""

from . import wsgi


def patch(module):
    wsgi.patch_application(module.Flask, parameters)


def parameters(app, environ):
    from werkzeug.exceptions import HTTPException

    try:
        return app.url_map.bind_to_environ(environ).match()[1].values()
    except HTTPException:
        return []
