name: shop
profile: shop
models:
  shop:
    +materialized: incremental
    +incremental_strategy: delete+insert
    +unique_key: day
