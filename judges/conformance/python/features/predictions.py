"""Made-up payments, and models of scikit-learn that score them."""

import numpy as np
import pandas as pd
from skl2onnx import to_onnx
from skl2onnx.common.data_types import FloatTensorType, Int64TensorType, StringTensorType
from sklearn.compose import make_column_transformer
from sklearn.ensemble import RandomForestClassifier
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

FEATURES = "amount, hour, country"
PAYMENTS = (
    "CREATE STREAM payments (card VARCHAR KEY, id INT, amount DOUBLE, hour INT, country VARCHAR) "
    "WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON', PARTITIONS=4);"
)


def payments(random, count):
    """Amounts are quarters, which have the same value in 32 bits."""
    amounts = random.integers(1, 4000, size=count) / 4
    return pd.DataFrame({"amount": amounts, "hour": random.integers(24, size=count), "country": random.choice(["DE", "FR", "BR", "JP"], count)})


def train(random, kind, trees=15):
    rows = payments(random, 2000)
    fraud = (rows["amount"] / 1000 + (rows["hour"] < 5) + (rows["country"] == "BR") / 2 + random.normal(0, 0.3, len(rows))) > 1.2
    numbers = "passthrough" if kind == "forest" else StandardScaler()
    columns = make_column_transformer((numbers, ["amount"]), (OneHotEncoder(handle_unknown="ignore"), ["hour", "country"]), sparse_threshold=0)
    model = RandomForestClassifier(trees, max_depth=8, random_state=1) if kind == "forest" else LogisticRegression()
    return make_pipeline(columns, model).fit(rows, fraud.astype(np.int64))


def save(model, file):
    inputs = [("amount", FloatTensorType([None, 1])), ("hour", Int64TensorType([None, 1])), ("country", StringTensorType([None, 1]))]
    file.write_bytes(to_onnx(model, initial_types=inputs).SerializeToString())
