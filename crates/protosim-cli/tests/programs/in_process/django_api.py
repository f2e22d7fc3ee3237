"""A view of Django REST framework with a lost update, and a test that forces its login."""

from django.contrib.auth.models import User
from django.test import override_settings
from django.urls import path
from rest_framework.decorators import api_view, permission_classes
from rest_framework.permissions import IsAuthenticated
from rest_framework.response import Response
from rest_framework.test import APITestCase


@api_view(["POST"])
@permission_classes([IsAuthenticated])
def add_star(request):
    request.user.first_name += "*"
    request.user.save()
    return Response()


urlpatterns = [path("star", add_star)]


@override_settings(ROOT_URLCONF=__name__)
class Tests(APITestCase):
    def test_star(self):
        self.client.force_authenticate(User.objects.create(username="ann"))
        self.assertEqual(self.client.post("/star").status_code, 200)
