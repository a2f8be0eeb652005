"""The order service on Django, with its templates and Waitress. ../../README.md describes its endpoints and incidents."""
import collections
import os
import threading

import pyroscope
import waitress
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.template import Context, Engine, Template
from django.urls import path

ORDERS = [{"id": number, "customer": number % 20, "product": number % 37, "cents": 100 + number % 900} for number in range(600)]
TERMS = "".join(f"{{% if country == {number} %}}{{{{ total|floatformat:2 }}}} is due in {number} days.{{% endif %}}" for number in range(150))
INVOICE = "{% for order in orders %}<li>{{ order.product }}: {{ order.cents }}</li>{% endfor %}{% if country %}" + TERMS + "{% endif %}"
templates: dict[str, Template] = {}
reloads_templates = threading.Event()


def find_orders(customer: int) -> list[dict[str, int]]:
    return [order for order in ORDERS if order["customer"] == customer]


def load_template(source: str) -> Template:
    if source not in templates or reloads_templates.is_set():
        templates[source] = Engine().from_string(source)
    return templates[source]


def list_orders(request: HttpRequest, customer: int) -> HttpResponse:
    return JsonResponse({"orders": find_orders(customer)}, json_dumps_params={"indent": 1})


def write_invoice(request: HttpRequest, customer: int) -> HttpResponse:
    return HttpResponse(load_template(INVOICE).render(Context({"orders": find_orders(customer)})))


def sum_by_product(request: HttpRequest, customer: int) -> HttpResponse:
    return JsonResponse(collections.Counter(order["product"] for order in find_orders(customer)))


def start_reloading(request: HttpRequest) -> HttpResponse:
    reloads_templates.set()
    return HttpResponse()


urlpatterns = [path("orders/<int:customer>", list_orders), path("invoice/<int:customer>", write_invoice),
               path("products/<int:customer>", sum_by_product), path("reload", start_reloading)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], MIDDLEWARE=["django.middleware.common.CommonMiddleware"])
pyroscope.configure(application_name=os.environ["SERVICE"], server_address=os.environ["SERVER"], tags={"pod": os.environ["POD"], "version": os.environ["VERSION"]})
waitress.serve(get_wsgi_application(), host="127.0.0.1", port=int(os.environ["PORT"]), threads=16)
