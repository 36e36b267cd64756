"""A stock Django site on PostgreSQL. Prints the secrets that it has made, as JSON.

Usage: django_site.py PORT migrate|use
"""

import json
import re
import sys

import django
from django.conf import settings

PASSWORDS = ["first-Passw0rd-of-ada", "second-Passw0rd-of-ada"]
urlpatterns = []


def configure(port):
    contrib = ["admin", "auth", "contenttypes", "sessions", "messages"]
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}
    processors = [
        "django.template.context_processors.request",
        "django.contrib.auth.context_processors.auth",
        "django.contrib.messages.context_processors.messages",
    ]
    templates = {"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}
    settings.configure(
        SECRET_KEY="only-for-this-test",
        ALLOWED_HOSTS=["testserver"],
        ROOT_URLCONF=__name__,
        STATIC_URL="/static/",
        EMAIL_BACKEND="django.core.mail.backends.locmem.EmailBackend",
        INSTALLED_APPS=[f"django.contrib.{name}" for name in contrib],
        DATABASES={"default": {**database, "HOST": "127.0.0.1", "PORT": port}},
        TEMPLATES=[{**templates, "OPTIONS": {"context_processors": processors}}],
        MIDDLEWARE=[
            "django.contrib.sessions.middleware.SessionMiddleware",
            "django.contrib.auth.middleware.AuthenticationMiddleware",
            "django.contrib.messages.middleware.MessageMiddleware",
        ],
    )
    django.setup()


def use():
    from django.contrib import admin
    from django.contrib.auth.models import User
    from django.contrib.sessions.models import Session
    from django.core import mail
    from django.test import Client
    from django.urls import include, path

    urlpatterns.extend([path("admin/", admin.site.urls), path("", include("django.contrib.auth.urls"))])
    secrets = set(PASSWORDS)

    def note(browser):
        secrets.add(browser.cookies["sessionid"].value)
        secrets.update(Session.objects.values_list("session_data", flat=True))
        secrets.update(password.split("$")[-1] for password in User.objects.values_list("password", flat=True))

    def sign_in(password):
        browser = Client()
        assert browser.post("/admin/login/", {"username": "ada", "password": password}).status_code == 302
        note(browser)
        return browser

    User.objects.create_superuser("ada", "ada@example.com", PASSWORDS[0])
    browsers = [sign_in(PASSWORDS[0]) for _ in range(3)]
    browsers[0].post("/admin/logout/")
    visitor = Client()
    visitor.post("/password_reset/", {"email": "ada@example.com"})
    link = re.search(r"/reset/\S+/(\S+)/", mail.outbox[0].body)
    secrets.add(link[1])
    form = visitor.get(link[0]).url
    note(visitor)
    assert visitor.post(form, {"new_password1": PASSWORDS[1], "new_password2": PASSWORDS[1]}).status_code == 302
    note(visitor)
    sign_in(PASSWORDS[1])
    return sorted(secrets)


if __name__ == "__main__":
    configure(sys.argv[1])
    if sys.argv[2] == "migrate":
        from django.core.management import call_command

        call_command("migrate", verbosity=0)
        print("[]")
    else:
        print(json.dumps(use()))
