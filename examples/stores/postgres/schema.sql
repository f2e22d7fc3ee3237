-- The tables of subscription.toml. Both servers need them, since a subscription creates none.

-- The sequences whose table `late` has been added to the publication.
CREATE TABLE published (id text);

SELECT format($$
    CREATE TABLE %1$skeyed (a int PRIMARY KEY, b text);

    -- Without a key, a change that is applied twice leaves a second row.
    CREATE TABLE %1$splain (a int, b text);
    ALTER TABLE %1$splain REPLICA IDENTITY FULL;

    CREATE TABLE %1$spartitioned (a int PRIMARY KEY, b text) PARTITION BY LIST (a);
    CREATE TABLE %1$stwo PARTITION OF %1$spartitioned FOR VALUES IN (2);
    CREATE TABLE %1$srest PARTITION OF %1$spartitioned DEFAULT;

    -- This one is published during the run, so its initial copy overlaps with writes and faults.
    CREATE TABLE %1$slate (a int, b text);
    ALTER TABLE %1$slate REPLICA IDENTITY FULL;
$$, 'seq00' || number) FROM generate_series(0, 7) number \gexec

-- Real tables also have columns that the stream does not carry.
ALTER TABLE seq000keyed ADD derived int GENERATED ALWAYS AS (a + 1) STORED;
ALTER TABLE seq001plain ADD dropped int;
ALTER TABLE seq001plain DROP dropped;
