-- For each table, prints [name, key, generated, references], and then its rows.
-- Without row security, a policy that would hide rows causes an error.
SET client_encoding = 'UTF8' \; SET row_security = off \; SET search_path = public \;
SET statement_timeout = 0 \; SET jit = off;
BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;

-- One query reads all tables, which saves a round trip for each.
SELECT string_agg(format(
  'SELECT concat(%L, string_agg(to_jsonb(t.*)::text, %L)) FROM ONLY %s t',
  json_build_array(
    replace(c.oid::regclass::text, '"', ''),
    ARRAY(
      SELECT attname FROM pg_attribute
      WHERE attrelid = c.oid AND attnum = ANY (
        (SELECT conkey FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p')::int2[])
      ORDER BY attnum),
    ARRAY(
      SELECT attname FROM pg_attribute
      WHERE attrelid = c.oid AND (attidentity <> '' OR atthasdef AND (
        SELECT pg_get_expr(adbin, adrelid) LIKE 'nextval(%' FROM pg_attrdef
        WHERE adrelid = c.oid AND adnum = attnum))
      ORDER BY attnum),
    (SELECT coalesce(json_object_agg(attname, replace(confrelid::regclass::text, '"', '')), '{}')
      FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
      WHERE conrelid = c.oid AND contype = 'f')),
  E'\n', c.oid::regclass), ' UNION ALL ')
FROM pg_class c
-- Built-in objects have lower OIDs.
WHERE c.oid >= 16384 AND relkind = 'r' AND relpersistence <> 't' AND pg_relation_size(c.oid) > 0
  -- The tables of extensions, such as the coordinate systems of PostGIS, are large and constant.
  AND NOT EXISTS (
    SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
\gexec
\echo end
