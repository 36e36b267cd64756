/** @file Reads a node with a pool of node-postgres, which sends no types. Usage: postgres_pool.mjs URL. Prints JSON. */
import { createRequire } from "node:module";

const { Pool } = createRequire(`${process.env.NODE_PATH}/`)("pg");
const pool = new Pool({ connectionString: process.argv[2], max: 2 });
const statements = [
  ["SELECT count(*)::int AS v FROM events WHERE properties.n > $1", [10]],
  ["SELECT count(*)::int AS v FROM events WHERE properties.n BETWEEN $1 AND $2", [8.5, 12]],
  ["SELECT count(*)::int AS v FROM events WHERE properties ->> 'n' > $1", [10]],
  ["SELECT count(*)::int AS v FROM events WHERE actor_id = ANY($1) AND timestamp > $2", [["ann", "cat"], new Date("2025-04-01")]],
  ["SELECT $1 * interval '1 day' = interval '48 hours' AS v", [2]],
  ["SELECT properties -> 'n' AS v FROM events ORDER BY 1 DESC LIMIT $1", [1]],
];
const results = await Promise.all(statements.map(([sql, values]) => pool.query(sql, values)));
console.log(JSON.stringify(results.map(({ rows }) => rows[0].v)));
await pool.end();
