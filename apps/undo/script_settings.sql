SET client_min_messages = warning;
SET jit = off;
SET work_mem = '64MB';
SET check_function_bodies = off;
SET CONSTRAINTS ALL IMMEDIATE;
DO $$ BEGIN
    SET LOCAL session_replication_role = replica; -- no triggers or cascades; we check foreign keys
EXCEPTION WHEN insufficient_privilege THEN -- see undo_may()
END $$;
