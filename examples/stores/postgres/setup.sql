-- The objects that all sequences of protosim.toml share.

CREATE EXTENSION amcheck;
CREATE EXTENSION dblink;
CREATE EXTENSION pg_visibility;

CREATE TABLESPACE space LOCATION '/data/space';

CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.c = ARRAY[NEW.a % 3];
    RETURN NEW;
END $$;

-- The OID of a sequence's large object.
CREATE FUNCTION number(id text) RETURNS oid IMMUTABLE LANGUAGE sql AS $$
    SELECT replace(id, 'seq', '9000')::oid
$$;

CREATE FUNCTION write_to_database(id name, value int) RETURNS text LANGUAGE sql AS $$
    SELECT dblink_exec('host=localhost dbname=' || datname, 'INSERT INTO t SELECT ' || value)
    FROM pg_database WHERE datname = id
$$;

-- Everything that a sequence has outside its tables. A standby lists no prepared transactions.
CREATE FUNCTION objects(id name) RETURNS TABLE (kind text, state text) LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT 'role', rolconnlimit::text FROM pg_authid WHERE rolname = id
    UNION ALL SELECT 'enum', (enumsortorder, enumlabel)::text FROM pg_enum
        WHERE enumtypid = to_regtype(id || 'e')
    UNION ALL SELECT 'large object', (pageno, md5(data))::text FROM pg_largeobject
        WHERE loid = number(id)
    UNION ALL SELECT 'database', t.a
        FROM pg_database, dblink('host=localhost dbname=' || datname, 'TABLE t') t (a text)
        WHERE datname = id;
EXCEPTION WHEN connection_exception THEN
    -- The driver would take this error for a failure of its own connection.
    GET STACKED DIAGNOSTICS state = PG_EXCEPTION_DETAIL;
    RETURN NEXT;
END $$;

\connect template1
CREATE TABLE t AS SELECT 0 AS a;
