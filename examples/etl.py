"""Cleans the sales of several shops in parallel and plots them. Requires pandas and matplotlib.

To try it:

    coflux dev --nodes 3 --path examples --repo etl
    coflux submit etl/report 6                  # from another terminal
    coflux assets download ASSET                # the chart; submit prints its ID
"""

import numpy as np
import pandas as pd
from matplotlib.figure import Figure

from coflux import Asset, asset, task, workflow


@task(retries=3, cache=3600)
def extract(shop: int) -> pd.DataFrame:
    """Simulates a download: a year of sales, with some gaps and refunds."""
    random = np.random.default_rng(shop)
    days = pd.date_range("2026-01-01", "2026-12-31")
    sales = random.normal(100 + 10 * shop, 30, len(days)).round(2)
    sales[random.random(len(days)) < 0.05] = np.nan
    return pd.DataFrame({"shop": f"shop {shop}", "day": days, "sales": sales})


@task
def clean(raw: pd.DataFrame) -> pd.DataFrame:
    return raw.dropna()[lambda rows: rows["sales"] > 0]


@task
def draw(months: pd.DataFrame) -> Asset:
    figure = Figure(figsize=(9, 5))
    axes = figure.subplots()
    axes.plot(months, label=months.columns, marker="o")
    axes.set(title="Sales", xlabel="month")
    axes.legend()
    figure.savefig("sales.png")
    return asset("sales.png", name="sales")


@workflow
def report(shops: int = 6):
    year = pd.concat(clean.map(extract.map(range(shops))))
    months = year.pivot_table("sales", index=year["day"].dt.month, columns="shop", aggfunc="sum")
    print(months.round())
    return draw(months)
