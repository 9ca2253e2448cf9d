sources:
  - name: raw
    schema: main
    tables:
      - name: orders
      - name: spend

models:
  - name: margin
    columns:
      - name: day
        data_tests: [unique]
