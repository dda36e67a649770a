"""The random tables of a shop. Its seven months include a new year and both changes of the clocks."""

from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random

from bed import Table

START = datetime(2025, 10, 1, tzinfo=timezone.utc)
DAYS = 212

FIRST_NAMES = ["Ann", "Bob", "chen", "Dörte", "Émile", "Fatima", "Gus", "Hana", "Ivo", "Jo"]
LAST_NAMES = ["Meyer", "O'Neil", "van Dijk", "Silva", "Tanaka", "Smith-Jones", "Østby"]
CITIES = {"DE": ["Berlin", "Köln"], "FR": ["Paris", "Lyon"], "US": ["New York", "austin"], "JP": ["東京"], "BR": ["São Paulo"]}
STEPS = ["visit", "search", "cart", "checkout", "purchase"]


def tables(seed, orders):
    random = Random(seed)
    people, goods = customers(random, orders // 8), products(random, 40)
    sales = sold(random, orders, people.rows, goods.rows)
    return [people, goods, sales, payments(random, sales.rows), events(random, orders // 2, people.rows)]


def instant(random):
    return START + timedelta(milliseconds=random.randrange(DAYS * 86_400_000))


def with_gaps(random, row):
    """JSON says null in two ways. The first rows of a table keep all fields, which fixes the order of its columns."""
    return {name: value for name, value in row.items() if value is not None or row["id"] <= 20 or random.random() < 0.5}


def customers(random, count):
    rows = []
    for id in range(1, count + 1):
        first, last, country = random.choice(FIRST_NAMES), random.choice(LAST_NAMES), random.choice(list(CITIES))
        email = f"{random.choice(['info', 'Sales', 'a.b', 'x_y'])}{id}@{random.choice(['example.com', 'Example.org', 'mail.example.net'])}"
        row = {
            "id": id,
            "name": f"{first} {last}",
            "email": random.choice([email, email, email, f" {email} ", "", None]),
            "country": country if random.random() < 0.9 else None,
            "city": random.choice(CITIES[country]),
            "born": date(1950, 1, 1) + timedelta(days=random.randrange(20_000)),
            "signed_up": START.date() + timedelta(days=random.randrange(-60, 120)),
            "is_business": random.random() < 0.3,
            "referrer_id": random.randrange(1, id) if id > 1 and random.random() < 0.6 else None,
            "tags": random.sample(["vip", "newsletter", "beta", "late payer"], random.randrange(4)),
        }
        rows.append({**with_gaps(random, row), "_key": str(id), "_time": instant(random)})
    columns = {"id": "bigint", "name": "text", "email": "text", "country": "text", "city": "text", "born": "date", "signed_up": "date"}
    return Table("customers", {**columns, "is_business": "boolean", "referrer_id": "bigint", "tags": "jsonb"}, rows, partitions=1)


def products(random, count):
    rows = []
    for id in range(1, count + 1):
        price = Decimal(random.randrange(199, 30_000)).scaleb(-2)
        rows.append({
            "sku": f"SKU-{id:03}",
            "title": f"{random.choice(['red', 'Blue', 'large'])} {random.choice(['mug', 'desk lamp', 'T-shirt', '100% wool hat'])}",
            "category": random.choice(["home", "office", "clothes", "toys"]),
            "price": price,
            "cost": (price * random.randrange(30, 110) / 100).quantize(Decimal("0.01")),
            "stock": random.choice([0, random.randrange(500), random.randrange(50)]),
            "_key": f"SKU-{id:03}",
            "_time": instant(random),
        })
    columns = {"sku": "text", "title": "text", "category": "text", "price": "numeric(10,2)", "cost": "numeric(10,2)", "stock": "integer"}
    return Table("products", columns, rows, "avro")


def sold(random, count, people, goods):
    rows = []
    for id in range(1, count + 1):
        # Some customers buy often, and the last tenth never.
        customer, placed = people[int(random.random() ** 2 * len(people) * 0.9)], instant(random)
        items = [{"sku": good["sku"], "qty": random.randint(1, 5), "price": float(good["price"])} for good in random.sample(goods[:-3], random.randint(1, 4))]
        status = random.choices(["delivered", "shipped", "open", "cancelled", "returned"], [10, 3, 2, 2, 1])[0]
        address = {"city": customer["city"], "zip": f"{random.randrange(100_000):05}"}
        row = {
            "id": id,
            "customer_id": customer["id"] if random.random() < 0.97 else None,
            "status": status,
            "channel": random.choice(["web", "web", "app", "phone"]),
            "quantity": sum(item["qty"] for item in items),
            "total": round(sum(item["qty"] * item["price"] for item in items), 2),
            "discount": random.choice([None, None, 0.05, 0.1, 0.25]),
            "coupon": random.choice([None, None, None, "WELCOME10", "xmas-25", "VIP_5"]),
            "placed_at": placed,
            "shipped_at": None if status in ("open", "cancelled") else placed + timedelta(seconds=random.randrange(600, 500_000)),
            "shipping": {"method": random.choice(["post", "express"]), "fee": random.choice([0, 4.9, 12.5]), "address": address, **({"gift": True} if random.random() < 0.2 else {})},
            "items": items,
        }
        rows.append({**with_gaps(random, row), "_key": str(id), "_time": placed})
    columns = {"id": "bigint", "customer_id": "bigint", "status": "text", "channel": "text", "quantity": "bigint", "total": "double precision"}
    columns |= {"discount": "double precision", "coupon": "text", "placed_at": "timestamptz", "shipped_at": "timestamptz"}
    return Table("orders", {**columns, "shipping": "jsonb", "items": "jsonb"}, rows)


def payments(random, orders):
    rows = []
    for order in orders:
        # Some orders are unpaid, some are paid in parts, and some payments belong to no order.
        parts = random.choice([0, 1, 1, 1, 2, 3])
        for _ in range(parts):
            paid = order["placed_at"] + timedelta(seconds=random.randrange(900_000))
            rows.append({
                "id": len(rows) + 1,
                "order_id": order["id"] + (0 if random.random() < 0.98 else 1_000_000),
                "method": random.choice(["card", "card", "invoice", "wallet"]),
                "amount": (Decimal(str(order["total"])) / parts).quantize(Decimal("0.01")) * (-1 if random.random() < 0.04 else 1),
                "attempts": random.choice([1, 1, 1, 2, 3, 7]),
                "due": paid.date() + timedelta(days=random.randrange(-10, 30)),
                "paid_at": paid,
                "_time": paid,
            })
    columns = {"id": "integer", "order_id": "bigint", "method": "text", "amount": "numeric(12,2)", "attempts": "integer"}
    return Table("payments", {**columns, "due": "date", "paid_at": "timestamptz"}, rows, "connect")


def events(random, visits, people):
    rows = []
    for _ in range(visits):
        user, time, device = random.choice(people)["id"], instant(random).replace(microsecond=0), random.choice(["iOS", "Android", "desktop"])
        for step in STEPS[: random.choices(range(1, 6), [5, 4, 3, 2, 2])[0]]:
            time += timedelta(seconds=random.randrange(1, 2400))
            query = random.choice(["", f"?utm_source={random.choice(['mail', 'ads', 'blog'])}&page={random.randrange(20)}"])
            rows.append({
                "id": len(rows) + 1,
                "user_id": user,
                "step": step,
                "url": f"https://shop.example/{step}/{random.randrange(12)}{query}",
                "deviceType": device,
                "latency_ms": int(random.lognormvariate(5, 1)),
                "happened": time.replace(tzinfo=None),
                "_key": str(user),
                "_time": time,
            })
    columns = {"id": "bigint", "user_id": "bigint", "step": "text", "url": "text", "deviceType": "text", "latency_ms": "bigint", "happened": "timestamp"}
    return Table("page-events", columns, rows)
