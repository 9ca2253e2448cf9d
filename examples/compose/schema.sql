CREATE TABLE invoices (
    order_id text PRIMARY KEY,
    cents bigint NOT NULL
);
