"""Trains a small dense forecaster of the next second and exports it as .tflite.

    make refill-network                   # trains the one that the tests read, in a virtual environment of its own
    python mlrefill/train/dense.py TRACE.csv.gz... -o FILE.tflite

Inputs are the eight features of mlrefill.Features, output is the next second's
requests over the same unit. The features are computed here as they are there:
last second, the one before, averages over 4, 16, 64 and 256 seconds, Holt's
level, and the average over 256 s once more, divided by that average plus 0.3.
Beside FILE.tflite it leaves FILE.tflite.json, what TensorFlow Lite makes of some
inputs, and FILE.features.json, the features of a short series; the tests of
mlrefill hold the reader and the features of the running model against both.
"""

import argparse
import collections
import csv
import gzip
import json

import numpy as np

TAUS = (4, 16, 64, 256)
UNIT_FLOOR, CLIP = 0.3, 16
HOLT_LEVEL, HOLT_TREND, HOLT_DAMP = 0.5, 0.1, 0.8


def series(path):
    """Requests a second: of each id, and of all together."""
    rows = collections.defaultdict(lambda: collections.Counter())
    with gzip.open(path, "rt") as f:
        reader = csv.reader(f)
        header = next(reader)
        for row in reader:
            second, count = int(float(row[0])), float(row[-1])
            rows["all"][second] += count
            if len(header) == 3:
                rows[row[1]][second] += count
    end = max(rows["all"]) + 1
    for counts in rows.values():
        yield np.array([counts[s] for s in range(end)])


def features(y):
    """The features after each second of a series, and their unit; None before there is one."""
    gains = 1 - np.exp(-1 / np.array(TAUS, dtype=float))
    ladder = np.zeros(len(TAUS))
    level, trend, previous = float(y[0]), 0.0, 0.0
    for i, now in enumerate(y):
        # A young ladder averages what there is.
        ladder += np.maximum(gains, 1 / (i + 1)) * (now - ladder)
        if i > 0:
            ahead = level + HOLT_DAMP * trend
            new = ahead + HOLT_LEVEL * (now - ahead)
            trend = (1 - HOLT_TREND) * HOLT_DAMP * trend + HOLT_TREND * (new - level)
            level = new
        slow = ladder[-1]
        if slow > 1e-3:
            unit = slow + UNIT_FLOOR
            x = [now, previous, *ladder, max(level + HOLT_DAMP * trend, 0), slow]
            yield np.clip(np.array(x) / unit, 0, CLIP), unit
        else:
            yield None, 0.0
        previous = now


def examples(y):
    for i, (x, unit) in enumerate(features(y[:-1])):
        if x is not None and i > 60:
            yield x, min(y[i + 1] / unit, CLIP)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("traces", nargs="+")
    parser.add_argument("-o", required=True)
    parser.add_argument("--features-only", action="store_true", help="write FILE.features.json only; needs no TensorFlow")
    args = parser.parse_args()
    sample(args.o)
    if args.features_only:
        return
    import tensorflow as tf

    tf.keras.utils.set_random_seed(1)
    pairs = [e for path in args.traces for y in series(path) for e in examples(y)]
    x = np.array([p[0] for p in pairs], dtype=np.float32)
    y = np.array([p[1] for p in pairs], dtype=np.float32)
    normalization = tf.keras.layers.Normalization()
    normalization.adapt(x)
    net = tf.keras.Sequential([
        tf.keras.Input((8,)),
        normalization,
        tf.keras.layers.Dense(16, activation="tanh"),
        tf.keras.layers.Dense(8, activation="relu"),
        tf.keras.layers.Dense(1),
    ])
    net.compile(optimizer=tf.keras.optimizers.Adam(2e-3), loss="mse")
    net.fit(x, y, epochs=4, batch_size=256, verbose=2)
    print("mse", float(np.mean((net(x).numpy()[:, 0] - y) ** 2)), "of last second's", float(np.mean((x[:, 0] - y) ** 2)))
    with open(args.o, "wb") as f:
        f.write(tf.lite.TFLiteConverter.from_keras_model(net).convert())
    reference(tf, args.o)


def sample(path):
    """The features of a short series that rises, falls, rests and bursts."""
    y = [round(20 + 15 * np.sin(i / 9)) if i % 50 < 40 else (0 if i % 50 < 47 else 90) for i in range(300)]
    xs = [[round(float(v), 9) for v in x] for x, _ in list(features(y))[1:]]
    with open(path.removesuffix(".tflite") + ".features.json", "w") as f:
        json.dump({"requests": y, "features": xs}, f)
        f.write("\n")


def reference(tf, path):
    """What TensorFlow Lite itself makes of some inputs, for the reader's test."""
    runner = tf.lite.Interpreter(path)
    runner.allocate_tensors()
    random = np.random.default_rng(1)
    cases = []
    for _ in range(20):
        x = random.gamma(1, 1, 8).astype(np.float32)
        runner.set_tensor(runner.get_input_details()[0]["index"], x[None])
        runner.invoke()
        y = runner.get_tensor(runner.get_output_details()[0]["index"])[0, 0]
        cases.append({"x": [float(v) for v in x], "y": float(y)})
    with open(path + ".json", "w") as f:
        json.dump(cases, f, indent=1)


if __name__ == "__main__":
    main()
