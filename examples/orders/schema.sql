CREATE TABLE payments (
    order_id bigint UNIQUE,
    amount integer NOT NULL
);
