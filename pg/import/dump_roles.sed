# For sed -nE: print the roles that the SQL of a dump names, as lists of identifiers.
/^COPY .* FROM stdin;$/,/^\\\.$/d
# The output of pg_dumpall is no such dump.
/^-- PostgreSQL database cluster dump$/,$d
s/^ALTER .* OWNER TO (("[^"]*"|[^" ])+);$/\1/p
s/^CREATE POLICY ("[^"]*"|[^"(])* TO (("[^"]*"|, |[^" ;])+).*/\2/p
s/^CREATE USER MAPPING FOR (("[^"]*"|[^" ])+) .*/\1/p
s/ WITH GRANT OPTION;$/;/
s/^(GRANT|REVOKE) .* (TO|FROM) (("[^"]*"|[^" ])+);$/\3/p
s/^ALTER DEFAULT PRIVILEGES FOR ROLE (("[^"]*"|[^" ])+) .* (TO|FROM) (("[^"]*"|[^" ])+);$/\1, \4/p
# A dump that lacks this line is cut short.
s/^-- PostgreSQL database dump complete.*/--/p
