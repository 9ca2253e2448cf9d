select revenue.day, revenue.cents - coalesce(sum(spend.cents), 0) as cents
from {{ ref("revenue") }} as revenue
left join {{ source("raw", "spend") }} as spend using (day)
where revenue.day = '{{ var("day") }}'
group by revenue.day, revenue.cents
