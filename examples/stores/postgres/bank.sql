-- The tables of bank.toml, and the invariants that every snapshot must satisfy.

\set ON_ERROR_STOP on

-- Accounts, in each kind of table. Money only moves between them, so their total stays 0.
CREATE TABLE plain (
    id int, branch int, balance int, memo text,
    cents int GENERATED ALWAYS AS (balance * 100) STORED
) WITH (fillfactor = 20);

CREATE TABLE partitioned (LIKE plain INCLUDING GENERATED) PARTITION BY LIST (branch);
CREATE TABLE north PARTITION OF partitioned FOR VALUES IN (0);
CREATE TABLE south PARTITION OF partitioned FOR VALUES IN (1);

CREATE TABLE inherited (LIKE plain INCLUDING GENERATED);
CREATE TABLE heir () INHERITS (inherited);

INSERT INTO plain SELECT id, id % 2, 0 FROM generate_series(1, 4) id;
INSERT INTO partitioned SELECT id, branch, 0 FROM plain;
INSERT INTO inherited SELECT id, branch, 0 FROM plain WHERE branch = 0;
INSERT INTO heir SELECT id, branch, 0 FROM plain WHERE branch = 1;
ALTER TABLE plain ADD PRIMARY KEY (id);

CREATE FUNCTION approve() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RETURN coalesce(NEW, OLD);
END $$;

-- Entries come in pairs that cancel out. Unlike accounts, they are inserted and deleted.
CREATE TABLE ledger (amount int, memo text) WITH (fillfactor = 20);

-- A serializable transaction rents a safe only if it is free.
CREATE TABLE safes (id int, memo text);

CREATE TABLE customers (id int PRIMARY KEY, memo text) PARTITION BY HASH (id);
CREATE TABLE even PARTITION OF customers FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE odd PARTITION OF customers FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE cards (
    customer int REFERENCES customers ON UPDATE CASCADE ON DELETE CASCADE DEFERRABLE, memo text
);

CREATE VIEW accounts AS
SELECT 'plain' AS kind, * FROM plain
UNION ALL SELECT 'partitioned', * FROM partitioned
UNION ALL SELECT 'inherited', * FROM inherited;

-- The conditions on `id` and `amount` let the planner use whichever indexes exist.
CREATE VIEW violations (violation) AS
SELECT 'the total is wrong' FROM accounts HAVING sum(balance) <> 0
UNION ALL SELECT 'a generated column is stale in ' || kind FROM accounts WHERE cents <> balance * 100
UNION ALL SELECT 'accounts are missing or duplicated' FROM accounts WHERE id IN (1, 2, 3, 4)
    HAVING count(*) <> 12
UNION ALL SELECT 'the ledger is unbalanced' FROM ledger HAVING sum(amount) <> 0
UNION ALL SELECT 'an index of the ledger is wrong' FROM ledger WHERE amount = 1
    HAVING count(*) <> (SELECT count(*) FROM ledger WHERE amount + 0 = 1)
UNION ALL SELECT 'a safe is rented twice' FROM safes GROUP BY id HAVING count(*) > 1
UNION ALL SELECT 'a key is not unique' FROM customers GROUP BY id + 0 HAVING count(*) > 1
UNION ALL SELECT 'a foreign key is dangling' FROM cards
    WHERE customer NOT IN (SELECT id FROM customers);

-- Logs a line that bank.toml forbids.
CREATE FUNCTION report(violation text, auditor text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE WARNING 'violation: %', violation USING DETAIL = auditor;
END $$;
