-- Prints a row or an error for each inconsistency within one server.

CREATE TEMPORARY TABLE tested AS
SELECT oid::regclass AS name, relkind AS kind, relam AS method FROM pg_class
WHERE relname LIKE 'seq%';

-- Each B-tree is ordered, and has all rows of its table.
SELECT name FROM (
    SELECT name FROM tested JOIN pg_index ON indexrelid = name JOIN pg_am ON pg_am.oid = method
    WHERE kind = 'i' AND amname = 'btree' AND indisvalid OFFSET 0
) trees WHERE bt_index_check(name, true)::text <> '';

SELECT to_regproc('verify_heapam') IS NOT NULL AS can_verify_heap \gset
\if :can_verify_heap
    SELECT name, msg FROM tested, verify_heapam(name, check_toast => true) WHERE kind IN ('r', 'm');
\endif

SELECT name, 'is wrongly marked as frozen at', t_ctid FROM tested, pg_check_frozen(name)
WHERE kind IN ('r', 'm');

-- Each foreign key holds. Those of the test are all on the column `a`.
SELECT format('SELECT %L, a FROM %s WHERE a IS NOT NULL AND a NOT IN (SELECT a FROM %s)',
              conname || ' is violated by', conrelid::regclass, confrelid::regclass)
FROM pg_constraint WHERE contype = 'f' AND convalidated AND conparentid = 0 \gexec

-- Each kind of index finds the same rows as a scan.
SET enable_seqscan = off;
SELECT DISTINCT format(
    'SELECT %L WHERE (SELECT count(*) FROM %2$s WHERE %3$s)
                  <> (SELECT count(*) FILTER (WHERE %3$s) FROM %2$s)',
    format('an index of %s is wrong for %s', name, condition), name, condition)
FROM tested JOIN pg_index ON indrelid = name,
    unnest(ARRAY['a = 2', 'a > 2', 'a IS NULL', 'b IS NULL', 'b = ''x''', 'c @> ARRAY[1]',
                 'int4range(a::int, a::int + 1) @> 2']) condition
WHERE kind = 'r' AND NOT indisprimary \gexec
