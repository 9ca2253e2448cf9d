select date '{{ var("day") }}' as day, coalesce(sum(cents), 0) as cents
from {{ source("raw", "orders") }}
where day = '{{ var("day") }}'
