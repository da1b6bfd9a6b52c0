-- What becomes of a mistake after later work. Each rule has a name, the mistake, the later work,
-- and the rows after the undo. If it has `advice`, the undo first refuses, and recommends that.
--
-- All begin with users(7,old,old,20), whose columns are id, a, b and n. orders(id, buyer, code) has
-- a foreign key to users, and notes(id, about) has none.
\set spoil   'UPDATE users SET a = ''wrong'''
\set lower   'UPDATE users SET n = 10'
\set remove  'DELETE FROM users'
\set add     'INSERT INTO users VALUES (8, ''wrong'')'
\set reuse   'INSERT INTO users VALUES (7, ''new'')'
\set replace 'DELETE FROM users; INSERT INTO users VALUES (7, ''new'')'
\set order   'INSERT INTO orders VALUES (1, 7, ''x'')'
\set note    'INSERT INTO notes VALUES (1, 7)'
\set refers  'fact(''reference'', ''notes'', ''about'', ''users'')'

-- --- columns that were written again: plan_rules.sql ---------------------------------------------

CALL rule('nothing else happens', :'spoil', '', 'users(7,old,old,20)');
CALL rule('another column is set', :'spoil', $$UPDATE users SET b = 'new'$$, 'users(7,old,new,20)');
CALL rule('one of two wrong columns is set', $$UPDATE users SET a = 'wrong', b = 'wrong'$$,
    $$UPDATE users SET a = 'new'$$, 'users(7,new,old,20)', advice => 'keep');
CALL rule('... and overwritten', :'spoil', $$UPDATE users SET a = 'new', b = 'new'$$,
    'users(7,old,old,20)', options => 'overwrite');
CALL rule('it is corrected by hand', :'spoil', $$UPDATE users SET a = 'old'$$,
    'users(7,old,old,20)');
CALL rule('the row is saved unchanged', :'spoil', 'UPDATE users SET a = a', 'users(7,old,old,20)',
    advice => 'keep');
CALL rule('the wrong value is chosen on purpose', :'spoil',
    $$UPDATE users SET a = 'new'; UPDATE users SET a = 'wrong'$$, 'users(7,wrong,old,20)',
    advice => 'keep');
CALL rule('a number is added to', :'lower', 'UPDATE users SET n = n + 2', 'users(7,old,old,22)',
    advice => '--counter users.n keep');
CALL rule('... until it has its old value', :'lower', 'UPDATE users SET n = n + 10',
    'users(7,old,old,30)', options => '--counter users.n');
CALL rule('a number is set', :'lower', 'UPDATE users SET n = 19', 'users(7,old,old,19)',
    advice => '--absolute users.n keep');
CALL rule('... and keep alone asks about it', :'lower', 'UPDATE users SET n = 19',
    'users(7,old,old,19)', options => 'keep', advice => '--absolute users.n keep');
CALL rule('... which the model knows to be a copy', :'lower', 'UPDATE users SET n = 11',
    'users(7,old,old,11)', model => fact('copy', 'users', 'n'),
    advice => '--absolute users.n keep');
CALL rule('... or a reference', :'lower', 'UPDATE users SET n = 11', 'users(7,old,old,11)',
    model => fact('reference', 'users', 'n', 'orders'), advice => '--absolute users.n keep');
CALL rule('the row is deleted', :'spoil', :'remove', '', advice => 'keep');
CALL rule('... and its key is used again', :'spoil', :'replace', 'users(7,new,,)',
    advice => 'keep');
CALL rule('its key is changed', :'spoil', 'UPDATE users SET id = 9', 'users(9,wrong,old,20)',
    advice => 'skip');
CALL rule('the table is rewritten', :'spoil',
    $$UPDATE users SET b = 'new'; ALTER TABLE users ALTER n TYPE int USING n + 0$$,
    'users(7,old,new,20)', advice => 'keep merge');
CALL rule('an added row is edited', :'add', 'UPDATE users SET n = 1 WHERE id = 8',
    'users(7,old,old,20)', advice => 'keep overwrite');

-- --- keys that were used again: plan_sequences.sql, plan_undeclared.sql --------------------------

CALL rule('the mistake has set a sequence back',
    $$DELETE FROM users; SELECT setval('users_id_seq', 1)$$, '', 'users(7,old,old,20)');
CALL rule('another row takes the key', :'remove', :'reuse' || ';' || :'order',
    'users(7,old,old,20) users(8,new,,) orders(1,8,x)', advice => 'renumber');
CALL rule('the mistake has replaced a row, which gets a child', :'replace', :'order',
    'users(7,old,old,20) users(8,new,,) orders(1,8,x)', options => 'renumber');
CALL rule('... or none', :'replace', '', 'users(7,old,old,20)');
CALL rule('a column without a foreign key has the new row''s key', :'remove',
    :'reuse' || ';' || :'note', 'users(7,old,old,20) users(8,new,,) notes(1,7)',
    advice => 'renumber --unrelated notes.*');
CALL rule('... and is a reference', :'remove', :'reuse' || ';' || :'note',
    'users(7,old,old,20) users(8,new,,) notes(1,8)', model => :refers,
    advice => 'renumber --reference notes.about=users');
CALL rule('such a value comes back, and its key has passed on', 'DELETE FROM notes', :'replace',
    'users(7,new,,) notes(1,7)', before => :'note', advice => '--unrelated notes.*');

-- --- foreign keys: plan_keys.sql, plan_identity.sql ----------------------------------------------

CALL rule('a cascade comes back', :'remove', '', 'users(7,old,old,20) orders(1,7,x)',
    before => :'order');
CALL rule('an added row gets a child', :'add', 'INSERT INTO orders VALUES (1, 8)',
    'users(7,old,old,20) users(8,wrong,,) orders(1,8,)', advice => 'skip');
CALL rule('the parent is deleted', 'DELETE FROM orders', :'remove', '', before => :'order',
    advice => 'skip');
CALL rule('... and another row gets its key', 'DELETE FROM orders', :'replace', 'users(7,new,,)',
    before => :'order', advice => 'skip');
CALL rule('... or one with all its values', 'DELETE FROM orders',
    $$DELETE FROM users; INSERT INTO users VALUES (7, 'old', 'old', 20)$$,
    'users(7,old,old,20) orders(1,7,x)', before => :'order');
CALL rule('a unique value is taken', 'DELETE FROM orders',
    $$INSERT INTO orders VALUES (2, 7, 'x')$$, 'users(7,old,old,20) orders(2,7,x)',
    before => :'order', advice => 'skip');

-- --- what only the model knows: plan_model.sql ---------------------------------------------------

CALL rule('an added row is referred to', :'add', 'INSERT INTO notes VALUES (1, 8)',
    'users(7,old,old,20) users(8,wrong,,) notes(1,8)', model => :refers, advice => 'skip');
CALL rule('... unless the user knows better', :'add', 'INSERT INTO notes VALUES (1, 8)',
    'users(7,old,old,20) notes(1,8)', model => :refers, options => '--unrelated notes.about');
CALL rule('the parent is deleted', 'DELETE FROM notes', :'remove', '', before => :'note',
    model => :refers, advice => 'skip');
CALL rule('... or was missing before', 'DELETE FROM notes', '', 'users(7,old,old,20) notes(1,5)',
    before => 'INSERT INTO notes VALUES (1, 5)', model => :refers);
CALL rule('the row is made again', :'remove', $$INSERT INTO users VALUES (9, 'old')$$,
    'users(9,old,,)', model => fact('identifier', 'users', 'a'), advice => 'skip');
CALL rule('its old name is taken', :'spoil', $$INSERT INTO users VALUES (9, 'old')$$,
    'users(7,wrong,old,20) users(9,old,,)', model => fact('identifier', 'users', 'a'),
    advice => 'skip');
