# For sed -nE: print the roles that the SQL of a dump names, as lists of identifiers.
/^COPY .* FROM stdin;$/,/^\\\.$/d
s/^ALTER .* OWNER TO (.*);$/\1/p
s/^CREATE POLICY [^(]* TO ([^(]*)( USING .*| WITH CHECK .*|;)$/\1/p
s/ WITH GRANT OPTION;$/;/
s/^(GRANT|REVOKE) .* (TO|FROM) (.*);$/\3/p
s/^ALTER DEFAULT PRIVILEGES FOR ROLE ("[^"]*"|[^ ]*) .* (TO|FROM) (.*);$/\1, \3/p
# A dump that lacks this line is cut short.
s/^-- PostgreSQL database dump complete.*/--/p
