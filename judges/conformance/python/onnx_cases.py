"""Trains models, exports them as ONNX, and writes down what their own libraries and ONNX Runtime predict.

    pip install -r onnx_requirements.txt
    python onnx_cases.py crates/sql/onnx/fixtures                      # the committed cases
    python onnx_cases.py /tmp/cases --all --seed 7 --scale 5 --rows 200
    ONNX_CASES=/tmp/cases cargo test -p ottla-onnx --lib folder

A case is NAME.onnx and NAME.tsv. A line of the latter has the judge, a row, and an answer for each output, parted by tabs.
Values are parted by spaces and begin with their kind: f1.5, i3, tred, b1, or n for null. An entry of a map is label=f0.5.
The answer `-` says nothing. Where a library and ONNX Runtime differ, the export has lost something: only ONNX Runtime's line is
written then, and the script prints how many rows that were.
"""

import argparse
import collections
import pathlib
import warnings
import zlib

import lightgbm
import numpy as np
import onnxmltools
import onnxruntime
import pandas as pd
import skl2onnx
import xgboost
from onnx import TensorProto, helper, numpy_helper
from onnxmltools.convert.common.data_types import FloatTensorType
from sklearn import (
    base, calibration, cluster, compose, decomposition, discriminant_analysis, ensemble, feature_selection, impute,
    linear_model, mixture, multiclass, multioutput, naive_bayes, neighbors, neural_network, preprocessing, svm, tree,
)
from sklearn.pipeline import make_pipeline

WIDTH = 4
LABELS = {
    "two": [0, 1], "odd": [-3, 7], "two_texts": ["fraud", "good"], "many": [1, 2, 5], "many_texts": ["a", "b", "c", "d"],
}

# task: a key of LABELS, "number", "numbers" or "none". form: "zipmap", "float", "double" or "columns".
Case = collections.namedtuple("Case", "name model task form missing")


def classifiers(n):
    linear = linear_model.LogisticRegression
    small_tree = tree.DecisionTreeClassifier(max_depth=2 + n)
    forest = {"n_estimators": 3 * n, "max_depth": 2 + n}
    return {
        "logistic": linear(),
        "ridge": linear_model.RidgeClassifier(),
        "sgd": linear_model.SGDClassifier(loss="log_loss"),
        "sgd_huber": linear_model.SGDClassifier(loss="modified_huber"),
        "perceptron": linear_model.Perceptron(),
        "lda": discriminant_analysis.LinearDiscriminantAnalysis(),
        "qda": discriminant_analysis.QuadraticDiscriminantAnalysis(reg_param=0.1),
        "tree": small_tree,
        "forest": ensemble.RandomForestClassifier(**forest),
        "extra_trees": ensemble.ExtraTreesClassifier(**forest),
        "boosting": ensemble.GradientBoostingClassifier(n_estimators=3 * n, max_depth=2),
        "histogram": ensemble.HistGradientBoostingClassifier(max_iter=3 * n, max_depth=1 + n),
        "adaboost": ensemble.AdaBoostClassifier(n_estimators=2 * n),
        "bagging": ensemble.BaggingClassifier(small_tree, n_estimators=2, max_features=0.8),
        "mlp": neural_network.MLPClassifier((4 * n, 3), activation="tanh", max_iter=30),
        "gaussian_bayes": naive_bayes.GaussianNB(),
        "bernoulli_bayes": naive_bayes.BernoulliNB(),
        "multinomial_bayes": make_pipeline(preprocessing.Binarizer(), naive_bayes.MultinomialNB()),
        "complement_bayes": make_pipeline(preprocessing.Binarizer(), naive_bayes.ComplementNB()),
        "svc": svm.SVC(),
        "svc_probability": svm.SVC(kernel="poly", degree=2, coef0=1, probability=True),
        "nu_svc": svm.NuSVC(nu=0.2, kernel="sigmoid", gamma=0.02),
        "linear_svc": svm.LinearSVC(),
        "neighbors": neighbors.KNeighborsClassifier(3, weights="distance"),
        "calibrated": calibration.CalibratedClassifierCV(linear(), cv=2),
        "isotonic": calibration.CalibratedClassifierCV(naive_bayes.GaussianNB(), cv=2, method="isotonic"),
        "soft_voting": ensemble.VotingClassifier([("a", linear()), ("b", small_tree)], voting="soft", flatten_transform=False),
        "hard_voting": ensemble.VotingClassifier([("a", linear()), ("b", small_tree)], flatten_transform=False),
        "stacking": ensemble.StackingClassifier([("a", linear()), ("b", small_tree)], cv=2),
        "one_vs_rest": multiclass.OneVsRestClassifier(linear()),
        "xgboost": xgboost.XGBClassifier(n_jobs=1, **forest),
        # With this start every leaf is positive, which must not be taken for probabilities.
        "xgboost_positive": xgboost.XGBClassifier(n_jobs=1, n_estimators=1, max_depth=1, base_score=0.01, min_child_weight=0.2),
        "lightgbm_categories": lightgbm.LGBMClassifier(
            n_jobs=1, verbose=-1, min_child_samples=3, min_data_per_group=2, cat_smooth=1, categorical_column=[1], **forest
        ),
        "lightgbm": lightgbm.LGBMClassifier(n_jobs=1, verbose=-1, min_child_samples=5, **forest),
    }


def regressors(n):
    forest = {"n_estimators": 3 * n, "max_depth": 2 + n}
    pair = [("a", linear_model.Ridge()), ("b", tree.DecisionTreeRegressor(max_depth=2))]
    return {
        "linear": linear_model.LinearRegression(),
        "elastic_net": linear_model.ElasticNet(0.1),
        "bayesian": linear_model.BayesianRidge(),
        "poisson": linear_model.PoissonRegressor(),
        "tree": tree.DecisionTreeRegressor(max_depth=2 + n),
        "forest": ensemble.RandomForestRegressor(**forest),
        "extra_trees": ensemble.ExtraTreesRegressor(**forest),
        "boosting": ensemble.GradientBoostingRegressor(**forest),
        "histogram": ensemble.HistGradientBoostingRegressor(max_iter=3 * n, max_depth=1 + n),
        "adaboost": ensemble.AdaBoostRegressor(n_estimators=3 * n),
        "bagging": ensemble.BaggingRegressor(pair[1][1], n_estimators=2),
        "mlp": neural_network.MLPRegressor(hidden_layer_sizes=(4 * n,), max_iter=30),
        "svr": svm.SVR(),
        "linear_svr": svm.LinearSVR(),
        "neighbors": neighbors.KNeighborsRegressor(3),
        "voting": ensemble.VotingRegressor(pair),
        "xgboost": xgboost.XGBRegressor(n_jobs=1, **forest),
        "xgboost_poisson": xgboost.XGBRegressor(n_jobs=1, objective="count:poisson", **forest),
        "lightgbm": lightgbm.LGBMRegressor(n_jobs=1, verbose=-1, min_child_samples=5, **forest),
        "lightgbm_poisson": lightgbm.LGBMRegressor(n_jobs=1, verbose=-1, objective="poisson", **forest),
    }


def unsupervised(n):
    return {
        "standard_scaler": preprocessing.StandardScaler(),
        "min_max_scaler": preprocessing.MinMaxScaler(clip=True),
        "max_abs_scaler": preprocessing.MaxAbsScaler(),
        "robust_scaler": preprocessing.RobustScaler(),
        "l1": preprocessing.Normalizer("l1"),
        "l2": preprocessing.Normalizer("l2"),
        "max": preprocessing.Normalizer("max"),
        "power": preprocessing.PowerTransformer(),
        "imputer": impute.SimpleImputer(strategy="median"),
        "pca": decomposition.PCA(2, whiten=True),
        "svd": decomposition.TruncatedSVD(2),
        "polynomial": preprocessing.PolynomialFeatures(3),
        "bins": preprocessing.KBinsDiscretizer(3, encode="ordinal"),
        "one_hot_bins": preprocessing.KBinsDiscretizer(3, encode="onehot-dense"),
        "selection": feature_selection.VarianceThreshold(),
        "kmeans": cluster.KMeans(3, n_init=1),
        "mixture": mixture.GaussianMixture(2),
        "isolation": ensemble.IsolationForest(n_estimators=2 * n, max_samples=8 * n),
        "one_class_svm": svm.OneClassSVM(nu=0.2),
    }


def encoders():
    return {
        "one_hot": preprocessing.OneHotEncoder(handle_unknown="ignore", sparse_output=False),
        "one_hot_strict": preprocessing.OneHotEncoder(drop="first", sparse_output=False),
        "ordinal": preprocessing.OrdinalEncoder(),
        "ordinal_unknown": preprocessing.OrdinalEncoder(handle_unknown="use_encoded_value", unknown_value=-1),
        "target": preprocessing.TargetEncoder(cv=2),
    }


def all_cases(n):
    def missing(name, form):
        # skl2onnx never ends when it meets the infinite threshold of a split on NaN in a tree of doubles.
        trees = name in ("tree", "forest", "histogram") and form != "double"
        return trees or name.startswith(("xgboost", "lightgbm", "imputer"))

    def forms(name, *wanted):
        return [form for form in wanted if form == "float" or not name.startswith(("xgboost", "lightgbm"))]

    for name, model in classifiers(n).items():
        for task in ["two", "many"] if name.startswith("xgboost") else LABELS:
            for form in forms(name, "zipmap", "float", "double"):
                yield Case(f"{name}-{task}-{form}", model, task, form, missing(name, form))
    for name, model in regressors(n).items():
        for task in ["number", "numbers"] if name in ("linear", "forest", "mlp", "neighbors") else ["number"]:
            for form in forms(name, "float", "double"):
                yield Case(f"{name}-{task}-{form}", model, task, form, missing(name, form))
    yield Case("each-numbers-float", multioutput.MultiOutputRegressor(svm.LinearSVR()), "numbers", "float", False)
    for name, model in unsupervised(n).items():
        for form in ["float", "double"]:
            yield Case(f"{name}-none-{form}", model, "none", form, missing(name, form))
    for name, encoder in encoders().items():
        for task, last in [("two_texts", classifiers(n)["logistic"]), ("number", regressors(n)["forest"])]:
            numbers = make_pipeline(impute.SimpleImputer(), preprocessing.StandardScaler())
            texts = make_pipeline(impute.SimpleImputer(missing_values="", strategy="constant", fill_value="none"), encoder)
            parts = [
                ("numbers", numbers, ["amount", "age"]), ("texts", texts, ["country", "device"]), ("codes", encoder, ["hour"]),
                ("rest", "passthrough", ["score"]),
            ]
            yield Case(f"{name}-{task}-columns", make_pipeline(compose.ColumnTransformer(parts), last), task, "columns", True)


COMMITTED = """
logistic-two-zipmap logistic-many_texts-float logistic-odd-double ridge-two_texts-zipmap sgd-many-float sgd_huber-many-float
lda-many-float qda-two-float tree-two_texts-zipmap forest-two-zipmap forest-many_texts-float extra_trees-odd-float
boosting-two-float boosting-many-zipmap histogram-two-zipmap histogram-many-float adaboost-many-float bagging-two-float
mlp-two_texts-zipmap mlp-many-double gaussian_bayes-many-float bernoulli_bayes-two-float multinomial_bayes-many_texts-zipmap
svc-two-float svc-many-float svc_probability-many-zipmap nu_svc-odd-float linear_svc-many-zipmap neighbors-many-float
calibrated-two-zipmap isotonic-two-float soft_voting-many_texts-zipmap hard_voting-two-float stacking-two-float
one_vs_rest-many-float xgboost-two-float xgboost-many-float lightgbm-two_texts-float lightgbm-many-float linear-number-float
linear-numbers-double poisson-number-float tree-number-float forest-numbers-float boosting-number-float histogram-number-float
adaboost-number-float mlp-number-float svr-number-float neighbors-number-float xgboost-number-float lightgbm_poisson-number-float
min_max_scaler-none-float l2-none-float max-none-float power-none-float imputer-none-float pca-none-double polynomial-none-float
one_hot_bins-none-float kmeans-none-float mixture-none-float isolation-none-float one_class_svm-none-float
one_hot-two_texts-columns one_hot_strict-number-columns ordinal-number-columns ordinal_unknown-two_texts-columns
target-two_texts-columns lightgbm_categories-two-float forest-number-double
""".split()


def features(random, count, case):
    # Quarters put the thresholds of trees on eighths, which the rows of `probes` then meet.
    x = np.round(random.normal(size=(count, WIDTH)) * 6) / 4
    signal = x[:, 0] + x[:, 1] * x[:, 2] / 2 + random.normal(size=count) / 2
    if "categories" in case.name:
        x[:, 1] = np.abs(np.round(signal))
    if case.missing:
        x[:, :2][random.random((count, 2)) < 0.15] = np.nan
    if case.form != "columns":
        return x.astype(np.float64 if case.form == "double" else np.float32), signal
    frame = pd.DataFrame({"amount": x[:, 0], "age": x[:, 1], "score": x[:, 2]}, dtype=np.float32)
    frame["country"] = pd.Series(random.choice(["de", "fr", "日本", ""], count), dtype=object)
    frame["device"] = pd.Series(random.choice(["phone", "desk"], count), dtype=object)
    frame["hour"] = random.choice([0, 6, 18], count)
    return frame, signal + (frame["country"] == "de").to_numpy()


def targets(signal, case):
    if case.task in LABELS:
        labels = LABELS[case.task]
        labels = np.arange(len(labels)) if case.name.startswith("xgboost") else np.array(labels)
        return labels[signal.argsort().argsort() * len(labels) // len(signal)]
    return {"number": np.abs(signal), "numbers": np.stack([signal, signal**2], axis=1), "none": None}[case.task]


def probes(random, count, case, exported):
    x, _ = features(random, count, case)
    if case.form == "columns":
        if case.name.startswith(("one_hot-", "ordinal_unknown", "target")):
            x.loc[::3, "country"] = "unseen"
        return x
    x[::3] += random.normal(size=x[::3].shape) / 8
    splits = []
    for node in exported.graph.node:
        attributes = {attribute.name: attribute for attribute in node.attribute}
        if "nodes_values" in attributes:
            splits += zip(attributes["nodes_featureids"].ints, attributes["nodes_values"].floats)
    splits = [(column, value) for column, value in splits if column < WIDTH and abs(value) < 1e30]
    for row in x[1::3] if splits else []:
        for _ in range(3):
            column, value = splits[random.integers(len(splits))]
            row[column] = np.nextafter(np.float32(value), np.float32(value + random.integers(-1, 2)))
    # Trees of scikit-learn round their input to floats, and their exports of doubles do not.
    x = x.astype(np.float32).astype(x.dtype) if splits else x
    return x


def export(model, x, case, opset):
    if case.name.startswith("xgboost"):
        return onnxmltools.convert_xgboost(model, initial_types=[("X", FloatTensorType([None, WIDTH]))])
    if case.name.startswith("lightgbm"):
        return onnxmltools.convert_lightgbm(model, initial_types=[("X", FloatTensorType([None, WIDTH]))])
    options = {id(model): {"zipmap": False}} if case.task in LABELS and case.form in ("float", "double") else None
    options = None if isinstance(model, svm.LinearSVC) else options
    return skl2onnx.to_onnx(model, x[:1], options=options, target_opset={"": opset, "ai.onnx.ml": 3})


def own_answers(model, x, case):
    """What the library says for each output, or None where it has no such thing."""
    if case.task in LABELS:
        return [model.predict(x), model.predict_proba(x) if hasattr(model, "predict_proba") else None]
    if case.task != "none":
        return [model.predict(x)]
    if not hasattr(model, "predict"):
        return [model.transform(x)]
    second = next(name for name in ["transform", "decision_function", "predict_proba"] if hasattr(model, name))
    return [model.predict(x), getattr(model, second)(x)]


def text(value):
    if isinstance(value, dict):
        return " ".join(f"{label}={text(np.float32(score))}" for label, score in value.items())
    if isinstance(value, (np.ndarray, list, tuple)):
        return " ".join(text(each) for each in value)
    if isinstance(value, (bool, np.bool_)):
        return f"b{int(value)}"
    if isinstance(value, (int, np.integer)):
        return f"i{value}"
    if isinstance(value, str):
        return f"t{value}"
    return "-" if value is None else f"f{value!s}"


def agree(own, runtime):
    if own is None:
        return True
    runtime = np.ravel(list(runtime.values()) if isinstance(runtime, dict) else runtime)
    own = np.ravel(own)
    if own.dtype.kind != "f":
        return list(own) == list(runtime)
    return own.shape == runtime.shape and np.allclose(own, runtime, rtol=2e-5, atol=2e-5)


def write(folder, name, exported, x, library=None, own=None):
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    lines, differences = [], 0
    try:
        session = onnxruntime.InferenceSession(exported.SerializeToString(), options)
    except Exception:
        if not name.endswith("double"):
            raise
        # ONNX Runtime refuses many exports of doubles, mostly because they mix in floats. The library judges alone then.
        for index, row in enumerate(x):
            answers = [None if output is None else output[index] for output in own]
            lines.append("\t".join([library, text(row), *map(text, answers)]))
        x = []
    for index in range(len(x)):
        if isinstance(x, pd.DataFrame):
            feed = {column.name: x[column.name].to_numpy()[index : index + 1, None] for column in session.get_inputs()}
        else:
            feed = {session.get_inputs()[0].name: x[index : index + 1]}
        row = text(list(feed.values())).replace("fnan", "n")
        answers = [output[0] if len(output) == 1 else output for output in session.run(None, feed)]
        lines.append("\t".join(["onnxruntime", row, *map(text, answers)]))
        if own is None:
            continue
        expected = [None if output is None else output[index] for output in own]
        if not all(map(agree, expected, answers)):
            differences += 1
            continue
        pairs = zip(expected, answers)
        expected = [dict(zip(b, a)) if isinstance(b, dict) and a is not None else a for a, b in pairs]
        lines.append("\t".join([library, row, *map(text, expected)]))
    (folder / f"{name}.onnx").write_bytes(exported.SerializeToString())
    (folder / f"{name}.tsv").write_text("\n".join(lines) + "\n", encoding="utf-8")
    if differences:
        print(f"{name}: {library} and onnxruntime differ in {differences} of {len(x)} rows")


def network(random, style, opset, width):
    """A dense network in the operators that the exporters of PyTorch or Keras use."""
    nodes, weights = [], []

    def constant(value):
        weights.append(numpy_helper.from_array(np.asarray(value), f"w{len(weights)}"))
        return weights[-1].name

    def weight(*shape):
        return constant(random.normal(size=shape).astype(np.float32) / 2)

    def add(operator, *inputs, **attributes):
        nodes.append(helper.make_node(operator, inputs, [f"v{len(nodes)}"], **attributes))
        return nodes[-1].output[0]

    if style == "torch":
        x = add("Gemm", add("Flatten", "X"), weight(width, WIDTH), weight(width), transB=1)
        variance = constant(random.random(width).astype(np.float32) + 0.5)
        x = add("BatchNormalization", x, weight(width), weight(width), weight(width), variance)
        x = add("PRelu", add("Dropout", add("LeakyRelu", x, alpha=0.1)), weight(1))
        x = add("Mul", x, add("Erf", x))
        if opset >= 17:
            x = add("LayerNormalization", x, weight(width), weight(width))
        if opset >= 20:
            x = add("Add", add("Gelu", x), add("Gelu", x, approximate="tanh"))
        rows = add("Gather", add("Shape", x), constant(np.array([0])))
        x = add("Reshape", x, add("Concat", rows, add("Constant", value=numpy_helper.from_array(np.array([-1]))), axis=0))
        x = add("LogSoftmax", add("Gemm", x, weight(width, 3), weight(3), alpha=0.5, beta=2.0), axis=1)
    else:
        x = "X"
        for index, activation in enumerate(["Relu", "Elu", "Selu", "Softplus", "Softsign", "HardSigmoid", "Sigmoid"]):
            x = add(activation, add("Add", add("MatMul", x, weight(width if index else WIDTH, width)), weight(width)))
        x = add("Softmax", add("MatMul", x, weight(width, 3)))
    ends = [helper.make_tensor_value_info(name, TensorProto.FLOAT, ["N", size]) for name, size in [("X", WIDTH), (x, 3)]]
    graph = helper.make_graph(nodes, style, ends[:1], ends[1:], weights)
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", opset)], ir_version=8)


def operators(opset):
    """Operators and attributes that none of the exports above happens to use. Each has its own output."""
    nodes, weights, outputs = [], [], []

    def constant(*values, kind=np.int64):
        weights.append(numpy_helper.from_array(np.array(values, kind), f"w{len(weights)}"))
        return weights[-1].name

    def add(operator, *inputs, count=1, domain="", **attributes):
        names = [f"v{len(outputs) + index}" for index in range(count)]
        nodes.append(helper.make_node(operator, inputs, names, domain=domain, **attributes))
        outputs.extend(names)
        return names[0]

    def since(version, operator, x, **lists):
        """Lists are attributes in old opsets and inputs in newer ones."""
        count = len(lists.get("split", [0]))
        if opset < version:
            return add(operator, x, count=count, **lists)
        return add(operator, x, *[constant(*values) for values in lists.values()], count=count)

    for operator in ["Ceil", "Floor", "Round", "Sin", "Cos", "IsNaN"] + ["HardSwish", "Mish"] * (opset >= 18):
        add(operator, "X")
    add("IsInf", add("Div", "X", constant(0, kind=np.float32)), detect_negative=0)
    column = add("Transpose", "X")
    square = add("Min", "X", column, constant(0.5, kind=np.float32))
    less, greater = add("Less", "X", column), add("Greater", "X", constant(0, kind=np.float32))
    for operator in ["And", "Or", "Xor"]:
        add(operator, less, greater)
    for operator in ["LessOrEqual", "GreaterOrEqual"] * (opset >= 12):
        add(operator, "X", column)
    cube = add("Reshape", add("Sub", square, "X"), constant(2, -1, 2))
    add("Transpose", cube, perm=[1, 2, 0])
    add("Softmax", cube, axis=1)
    add("TopK", cube, constant(2), axis=1, count=2)
    add("Slice", cube, constant(-1, 1), constant(-100, 100), constant(1, 0), constant(-2, 1))
    add("Gather", cube, constant([-1, 0], [2, 2]), axis=1)
    for operator in ["ReduceMin", "ReduceL1", "ReduceL2"]:
        since(18, operator, cube, axes=[0, -1])
    since(13, "Split", cube, split=[1, 1])
    add("Expand", since(13, "Squeeze", since(13, "Unsqueeze", "X", axes=[0, -1]), axes=[1]), constant(2, 1, 1))
    whole = add("Cast", add("Mul", "X", constant(5, kind=np.float32)), to=TensorProto.INT32)
    add("Cast", add("Div", whole, constant(2, kind=np.int32)), to=TensorProto.STRING)
    add("FeatureVectorizer", "X", "X", domain="ai.onnx.ml", inputdimensions=[WIDTH, WIDTH])
    ends = [helper.make_tensor_value_info("X", TensorProto.FLOAT, [1, WIDTH])], list(map(helper.make_empty_tensor_value_info, outputs))
    imports = [helper.make_opsetid("", opset), helper.make_opsetid("ai.onnx.ml", 3)]
    return helper.make_model(helper.make_graph(nodes, "operators", *ends, weights), opset_imports=imports, ir_version=8)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=pathlib.Path)
    parser.add_argument("--all", action="store_true", help="every model with every kind of label and input")
    parser.add_argument("--only", default="", help="only the cases with this in their name")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--scale", type=int, default=1, help="how large the models are")
    parser.add_argument("--rows", type=int, default=6)
    parser.add_argument("--opset", type=int, default=21)
    arguments = parser.parse_args()
    arguments.folder.mkdir(parents=True, exist_ok=True)
    warnings.simplefilter("ignore")
    onnxruntime.set_default_logger_severity(4)
    for case in all_cases(arguments.scale):
        if arguments.only not in case.name or not (arguments.all or case.name in COMMITTED):
            continue
        seed = zlib.crc32(f"{arguments.seed} {case.name}".encode())
        random = np.random.default_rng(seed)
        np.random.seed(seed)
        x, signal = features(random, 60 * arguments.scale, case)
        try:
            model = base.clone(case.model).fit(x, targets(signal, case))
            exported = export(model, x, case, arguments.opset)
            # The exporters name the graph at random.
            exported.graph.name = case.name
            x = probes(random, arguments.rows, case, exported)
            library = next((name for name in ["xgboost", "lightgbm"] if case.name.startswith(name)), "scikit-learn")
            write(arguments.folder, case.name, exported, x, library, own_answers(model, x, case))
        except Exception as error:  # The exporters and ONNX Runtime refuse some forms, mostly of doubles.
            print(f"{case.name}: left out: {type(error).__name__}: {' '.join(str(error).split())[:150]}")
    random = np.random.default_rng(arguments.seed)
    for style in ["torch", "keras"]:
        x = random.normal(size=(arguments.rows, WIDTH)).astype(np.float32)
        write(arguments.folder, f"network-{style}", network(random, style, arguments.opset, 5 * arguments.scale), x)
    for opset in [11, 21]:
        write(arguments.folder, f"operators-{opset}", operators(opset), x[:3])


if __name__ == "__main__":
    main()
