"""The usual shortcuts of tests with SQLAlchemy: one session, in one transaction, in memory."""

import pytest
from sqlalchemy import Column, Integer, create_engine
from sqlalchemy.orm import Session, declarative_base
from sqlalchemy.pool import StaticPool

Base = declarative_base()


class Post(Base):
    __tablename__ = "posts"
    id = Column(Integer, primary_key=True)
    likes = Column(Integer)


@pytest.fixture
def session():
    engine = create_engine("sqlite://", poolclass=StaticPool)
    Base.metadata.create_all(engine)
    with engine.connect() as connection, connection.begin() as transaction:
        session = Session(bind=connection)
        session.add(Post(id=1, likes=0))
        yield session
        transaction.rollback()


def like(session, key):
    post = session.get(Post, key)
    post.likes += 1
    session.commit()
    return {"likes": post.likes}


def test_flask(session):
    from flask import Flask

    app = Flask(__name__)
    app.post("/flask/<int:key>")(lambda key: like(session, key))
    assert app.test_client().post("/flask/1").json == {"likes": 1}


def test_fastapi(session):
    from fastapi import FastAPI
    from fastapi.testclient import TestClient

    app = FastAPI()
    app.post("/fastapi/{key}")(lambda key: like(session, int(key)))
    assert TestClient(app).post("/fastapi/1").json() == {"likes": 1}


def starlette_app(session, name):
    from starlette.applications import Starlette
    from starlette.responses import JSONResponse
    from starlette.routing import Route

    def endpoint(request):
        return JSONResponse(like(session, int(request.path_params["key"])))

    return Starlette(routes=[Route(f"/{name}/{{key}}", endpoint, methods=["POST"])])


def test_starlette(session):
    from starlette.testclient import TestClient

    client = TestClient(starlette_app(session, "starlette"))
    assert client.post("/starlette/1").json() == {"likes": 1}


def test_httpx(session):
    import asyncio

    from httpx import ASGITransport, AsyncClient

    transport = ASGITransport(app=starlette_app(session, "httpx"))
    client = AsyncClient(transport=transport, base_url="http://test")
    assert asyncio.run(client.post("/httpx/1")).json() == {"likes": 1}
