-- The tables of PostgreSQL's catalogs that have rows. They read _columns, _types, _settings and _login.

CREATE VIEW pg_namespace AS
SELECT oid::INT AS oid, nspname, 10::INT AS nspowner, NULL::TEXT[] AS nspacl
FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema')) AS schemas (oid, nspname);

CREATE VIEW pg_class AS
SELECT table_oid AS oid, table_name AS relname, 2200::INT AS relnamespace, 0::INT AS reltype, 0::INT AS reloftype,
    10::INT AS relowner, 0::INT AS relam, 0::INT AS relfilenode, 0::INT AS reltablespace, 0::INT AS relpages,
    (-1)::REAL AS reltuples, 0::INT AS relallvisible, 0::INT AS reltoastrelid, false AS relhasindex,
    false AS relisshared, 'p' AS relpersistence, 'r' AS relkind, count(*)::SMALLINT AS relnatts,
    0::SMALLINT AS relchecks, false AS relhasrules, false AS relhastriggers, false AS relhassubclass,
    false AS relrowsecurity, false AS relforcerowsecurity, true AS relispopulated, 'd' AS relreplident,
    false AS relispartition, NULL::TEXT[] AS relacl, NULL::TEXT[] AS reloptions, NULL::TEXT AS relpartbound
FROM _columns GROUP BY table_oid, table_name;

CREATE VIEW pg_attribute AS
SELECT table_oid AS attrelid, name AS attname, type_oid AS atttypid, (-1)::INT AS attstattarget, typlen AS attlen,
    place::SMALLINT AS attnum, (typcategory = 'A')::INT AS attndims, (-1)::INT AS atttypmod, typbyval AS attbyval,
    typalign AS attalign, typstorage AS attstorage, '' AS attcompression, is_required AS attnotnull,
    false AS atthasdef, false AS atthasmissing, '' AS attidentity, '' AS attgenerated, false AS attisdropped,
    true AS attislocal, 0::INT AS attinhcount, typcollation AS attcollation, NULL::TEXT[] AS attacl,
    NULL::TEXT[] AS attoptions, NULL::TEXT[] AS attfdwoptions
FROM _columns JOIN _types ON oid = type_oid;

CREATE VIEW pg_description AS
SELECT table_oid AS objoid, 1259::INT AS classoid, place AS objsubid, description
FROM _columns WHERE description IS NOT NULL;

CREATE VIEW pg_type AS
SELECT * FROM _types WHERE typrelid = 0;

CREATE VIEW _type_functions AS
SELECT min(oid) AS oid, proname, 11::INT AS pronamespace
FROM (SELECT oid * 4 AS oid, typinput AS proname FROM _types UNION ALL SELECT oid * 4 + 1, typoutput FROM _types
    UNION ALL SELECT oid * 4 + 2, typreceive FROM _types UNION ALL SELECT oid * 4 + 3, typsend FROM _types) AS functions
WHERE proname <> '-' GROUP BY proname;

CREATE VIEW pg_database AS
SELECT 16383::INT AS oid, database_name AS datname, 10::INT AS datdba, 6::INT AS encoding, 'c' AS datlocprovider,
    false AS datistemplate, true AS datallowconn, (-1)::INT AS datconnlimit, 0::INT AS dattablespace,
    'C' AS datcollate, 'C.UTF-8' AS datctype, NULL::TEXT AS daticulocale, NULL::TEXT[] AS datacl
FROM _login;

CREATE VIEW pg_roles AS
SELECT user_name AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole, false AS rolcreatedb,
    true AS rolcanlogin, false AS rolreplication, (-1)::INT AS rolconnlimit, NULL::TIMESTAMPTZ AS rolvaliduntil,
    false AS rolbypassrls, NULL::TEXT[] AS rolconfig, 10::INT AS oid
FROM _login;

CREATE VIEW pg_settings AS
SELECT name, setting, NULL::TEXT AS unit, NULL::TEXT AS category, NULL::TEXT AS short_desc, 'string' AS vartype,
    setting AS reset_val
FROM _settings;

CREATE VIEW pg_tables AS
SELECT DISTINCT 'public' AS schemaname, table_name AS tablename, user_name AS tableowner, NULL::TEXT AS tablespace,
    false AS hasindexes, false AS hasrules, false AS hastriggers, false AS rowsecurity
FROM _columns, _login;

CREATE VIEW pg_indexes AS
SELECT '' AS schemaname, '' AS tablename, '' AS indexname, '' AS tablespace, '' AS indexdef WHERE false;

CREATE VIEW pg_policies AS
SELECT '' AS schemaname, '' AS tablename, '' AS policyname, '' AS cmd, '' AS qual WHERE false;

CREATE VIEW pg_sequences AS
SELECT '' AS schemaname, '' AS sequencename, '' AS sequenceowner, 0::BIGINT AS last_value WHERE false;

CREATE VIEW information_schema.character_sets AS
SELECT 'UTF8' AS character_set_name, 'UCS' AS character_repertoire, 'UTF8' AS form_of_use;

CREATE VIEW information_schema.schemata AS
SELECT database_name AS catalog_name, schema_name, user_name AS schema_owner
FROM _login, (VALUES ('pg_catalog'), ('public'), ('information_schema')) AS schemas (schema_name);

CREATE VIEW information_schema.tables AS
SELECT DISTINCT database_name AS table_catalog, 'public' AS table_schema, table_name, 'BASE TABLE' AS table_type,
    'NO' AS is_insertable_into
FROM _columns, _login;

CREATE VIEW information_schema.columns AS
SELECT database_name AS table_catalog, 'public' AS table_schema, table_name, name AS column_name,
    place AS ordinal_position, NULL::TEXT AS column_default,
    CASE WHEN is_required THEN 'NO' ELSE 'YES' END AS is_nullable,
    CASE typcategory WHEN 'A' THEN 'ARRAY' ELSE format_type(type_oid, (-1)::INT) END AS data_type,
    NULL::INT AS character_maximum_length, NULL::INT AS numeric_precision, NULL::INT AS numeric_scale,
    (CASE typcategory WHEN 'D' THEN 6 END)::INT AS datetime_precision, NULL::TEXT AS collation_name,
    'pg_catalog' AS udt_schema, typname AS udt_name, 'NO' AS is_identity, 'NEVER' AS is_generated, 'NO' AS is_updatable
FROM _columns JOIN _types ON oid = type_oid CROSS JOIN _login;

CREATE VIEW information_schema.views AS
SELECT '' AS table_catalog, '' AS table_schema, '' AS table_name, '' AS view_definition WHERE false;

CREATE VIEW information_schema.table_constraints AS
SELECT '' AS constraint_catalog, '' AS constraint_schema, '' AS constraint_name, '' AS table_catalog,
    '' AS table_schema, '' AS table_name, '' AS constraint_type
WHERE false;

CREATE VIEW information_schema.key_column_usage AS
SELECT '' AS constraint_catalog, '' AS constraint_schema, '' AS constraint_name, '' AS table_catalog,
    '' AS table_schema, '' AS table_name, '' AS column_name, 0::INT AS ordinal_position
WHERE false;
