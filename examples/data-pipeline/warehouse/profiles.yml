shop:
  target: live
  outputs:
    live:
      type: duckdb
      path: "{{ env_var('WAREHOUSE') }}"
