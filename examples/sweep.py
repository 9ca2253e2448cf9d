"""Finds a model's best hyperparameters with a parallel grid search. Requires scikit-learn.

To try it:

    coflux dev --nodes 3 --path examples --run sweep best
"""

from itertools import product

from sklearn.datasets import load_breast_cancer
from sklearn.model_selection import cross_val_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from sklearn.svm import SVC

from coflux import task, workflow


@task(cache=True)  # a later, larger sweep computes only the new points
def accuracy(c: float, gamma: float) -> float:
    measurements, diagnoses = load_breast_cancer(return_X_y=True)
    model = make_pipeline(StandardScaler(), SVC(C=c, gamma=gamma))
    return cross_val_score(model, measurements, diagnoses).mean()


@workflow
def best():
    settings = list(product([0.1, 1, 10], [0.001, 0.01, 0.1]))
    results = accuracy.map(*zip(*settings))
    for (c, gamma), result in zip(settings, results):
        print(f"C={c:<4} gamma={gamma:<6} {result:.1%}")
    c, gamma = settings[results.index(max(results))]
    return {"C": c, "gamma": gamma, "accuracy": round(max(results), 3)}
