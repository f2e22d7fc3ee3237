-- Connects the two servers of subscription.toml. It starts on the publisher.

\set ON_ERROR_STOP on
\ir schema.sql
CREATE PUBLICATION changes FOR TABLE published;
SELECT 'ALTER PUBLICATION changes ADD TABLE ' || tablename FROM pg_tables
WHERE tablename ~ '^seq...(keyed|plain|partitioned)$' \gexec

\connect - - subscriber
\ir schema.sql
CREATE SUBSCRIPTION changes CONNECTION 'host=publisher connect_timeout=3 keepalives_idle=5'
    PUBLICATION changes WITH (copy_data = false, enabled = false);

\set ON_ERROR_STOP off
ALTER SUBSCRIPTION changes SET (streaming = :streaming);
ALTER SUBSCRIPTION changes SET (binary = :binary);
ALTER SUBSCRIPTION changes ENABLE;
