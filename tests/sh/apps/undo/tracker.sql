-- An issue tracker as an ORM would write it: no foreign keys, stored counts, numbers from a table,
-- Unix times, and notifications in a transaction of their own. `faults` is its own consistency
-- check.
CREATE TABLE projects (id int PRIMARY KEY, num_issues int DEFAULT 0,
    num_closed_issues int DEFAULT 0,
    api_token text DEFAULT 'secret', budget int DEFAULT 500);
CREATE TABLE issue_index (group_id int PRIMARY KEY, max_index int DEFAULT 0);
CREATE TABLE issues (id serial PRIMARY KEY, project_id int, index int, title text, is_pull bool,
    is_closed bool DEFAULT false, num_comments int DEFAULT 0, lock_version int DEFAULT 0,
    updated_unix int8, UNIQUE (project_id, index));
CREATE TABLE comments (id serial PRIMARY KEY, issue_id int, type int);
CREATE TABLE notifications (id serial PRIMARY KEY, subject_type text, subject_id int);
CREATE TABLE labels (id int PRIMARY KEY, num_closed_issues int DEFAULT 0);
CREATE TABLE issue_labels (issue_id int, label_id int);
CREATE VIEW closed_by_label AS
    SELECT label_id, count(*) FILTER (WHERE is_closed) n FROM issue_labels
        JOIN issues ON id = issue_id
    GROUP BY 1;
CREATE SEQUENCE clock START 1790000000;

CREATE PROCEDURE open_issue(project int, name text, pull bool DEFAULT false) LANGUAGE sql AS $$
    WITH n AS (UPDATE issue_index SET max_index = max_index + 1
        WHERE group_id = project RETURNING *)
    INSERT INTO issues (project_id, index, title, is_pull, updated_unix)
    SELECT project, max_index, name, pull, nextval('clock') FROM n;
    UPDATE projects SET num_issues = num_issues + 1 WHERE id = project AND NOT pull
$$;
CREATE PROCEDURE announce(name text) LANGUAGE sql AS $$
    INSERT INTO notifications (subject_type, subject_id)
    SELECT 'Issue', id FROM issues, generate_series(1, 2) WHERE title = name
$$;
CREATE PROCEDURE comment_on(name text, kind int DEFAULT 0) LANGUAGE sql AS $$
    INSERT INTO comments (issue_id, type) SELECT id, kind FROM issues WHERE title = name;
    UPDATE issues SET num_comments = num_comments + (kind = 0)::int,
        lock_version = lock_version + 1, updated_unix = nextval('clock') WHERE title = name
$$;
CREATE PROCEDURE set_closed(name text, closed bool) LANGUAGE sql AS $$
    UPDATE issues SET is_closed = closed WHERE title = name;
    CALL comment_on(name, 2);
    UPDATE labels SET num_closed_issues = n FROM closed_by_label
    WHERE id = label_id AND num_closed_issues <> n;
    UPDATE projects p SET num_closed_issues =
        (SELECT count(*) FROM issues WHERE project_id = p.id AND is_closed AND NOT is_pull)
    WHERE id IN (SELECT project_id FROM issues WHERE title = name)
$$;

CREATE VIEW faults AS SELECT coalesce(string_agg(fault, ', '), 'none') FROM (
    SELECT 'counts of project ' || id FROM projects p WHERE (num_issues, num_closed_issues) <> (
        SELECT count(*), count(*) FILTER (WHERE is_closed) FROM issues
        WHERE project_id = p.id AND NOT is_pull)
    UNION SELECT 'count of label ' || id FROM labels JOIN closed_by_label ON id = label_id
        WHERE num_closed_issues <> n
    UNION SELECT 'next number' FROM issue_index JOIN issues ON project_id = group_id
        WHERE index > max_index
    UNION SELECT 'comments of ' || title FROM issues i
        WHERE num_comments <> (SELECT count(*) FROM comments WHERE (issue_id, type) = (i.id, 0))
    UNION SELECT 'orphaned comments' FROM comments WHERE issue_id NOT IN (SELECT id FROM issues)
    UNION SELECT 'orphaned notifications' FROM notifications
        WHERE subject_type = 'Issue' AND subject_id NOT IN (SELECT id FROM issues)
) f(fault);

INSERT INTO projects VALUES (1), (2), (3);
INSERT INTO labels VALUES (1), (2);
INSERT INTO issue_labels SELECT i, i % 2 + 1 FROM generate_series(1, 24) i;
INSERT INTO issue_index VALUES (1), (2), (3);
INSERT INTO notifications (subject_type, subject_id) SELECT 'Release', generate_series(1, 50);
SELECT format('CALL open_issue(%s, ''i%s'', %L)', i % 5 % 3 + 1, i, i % 4 = 0),
    format('CALL announce(''i%s'')', i), format('CALL comment_on(''i%s'')', i / 3 + 1),
    format('CALL set_closed(''i%s'', true)', CASE WHEN i > 15 THEN i END)
FROM generate_series(1, 24) i \gexec
