CREATE TABLE products (id int PRIMARY KEY, name text, price numeric(8,2), stock int);
CREATE TABLE orders (id serial PRIMARY KEY, customer text, total numeric(8,2), status text, note text, updated_at timestamptz DEFAULT now());
-- orders logs the old row; products keeps PostgreSQL's default and does not.
ALTER TABLE orders REPLICA IDENTITY FULL;
INSERT INTO products SELECT n, 'Tea no. ' || n, 4.5 + n, 5000 FROM generate_series(1, 12) n;
-- Gives each change the trace of its statement, which the instrumentation appends as a comment.
CREATE FUNCTION name_trace() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_logical_emit_message(true, 'traceparent',
    coalesce(substring(current_query() FROM 'traceparent=''([0-9a-f-]{55})'''), ''));
  RETURN NULL;
END $$;
CREATE TRIGGER name_trace BEFORE INSERT OR UPDATE OR DELETE ON orders
  FOR EACH STATEMENT EXECUTE FUNCTION name_trace();
CREATE TRIGGER name_trace BEFORE INSERT OR UPDATE OR DELETE ON products
  FOR EACH STATEMENT EXECUTE FUNCTION name_trace();
