//! The event trigger that takes a table out of our publications when it loses its replica identity.
//!
//! It runs within the statement that drops the key, also while the command is stopped. So no update
//! of the application meets a table that is published and has no identity.

/// The name of the trigger, and of the schema of its function.
pub(crate) const NAME: &str = "watershed";

/// It reads only the catalog, and its failure does not fail the application's statement. A function
/// that exists is not replaced, because it would keep its owner.
const STATEMENTS: &str = "
CREATE SCHEMA IF NOT EXISTS watershed;
DROP FUNCTION IF EXISTS watershed.unpublish_tables_without_identity CASCADE;
CREATE FUNCTION watershed.unpublish_tables_without_identity() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE published record;
BEGIN
  FOR published IN
    WITH RECURSIVE tree AS (
      SELECT pubname, prrelid AS root, prrelid AS part FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
      WHERE pubname LIKE 'watershed-%-updates'
      UNION ALL SELECT pubname, root, inhrelid FROM tree JOIN pg_inherits ON inhparent = part
        JOIN pg_class c ON c.oid = inhrelid AND c.relispartition)
    SELECT DISTINCT pubname, root::regclass FROM tree JOIN pg_class c ON c.oid = part
    WHERE (relkind = 'r' OR part = root) AND CASE WHEN relreplident = 'f' AND relkind = 'r'
      THEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = part AND attgenerated = 'v' AND NOT attisdropped)
      ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = part AND indimmediate AND indisvalid
        AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident)) END
  LOOP
    EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', published.pubname, published.root);
  END LOOP;
EXCEPTION WHEN OTHERS THEN
  RAISE WARNING 'watershed cannot check its publications: %', SQLERRM;
END $$;
CREATE EVENT TRIGGER watershed ON ddl_command_end
WHEN TAG IN ('ALTER TABLE', 'CREATE TABLE', 'DROP INDEX', 'DROP TYPE', 'DROP DOMAIN', 'DROP EXTENSION')
EXECUTE FUNCTION watershed.unpublish_tables_without_identity()";

/// The statements that make it, on one line. They need a superuser.
pub(crate) fn statements() -> String {
    Vec::from_iter(STATEMENTS.split_whitespace()).join(" ")
}
