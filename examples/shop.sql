-- Sample data for the README: a shop with 100 customers and 20,000 orders. All of it is generated.
-- The next and the last line are those of pg_dump, by which pagefs sees that a file is complete.
-- PostgreSQL database dump
CREATE TABLE public.customers (
    id int PRIMARY KEY,
    name text NOT NULL
);
CREATE TABLE public.orders (
    id int PRIMARY KEY,
    customer int NOT NULL REFERENCES public.customers,
    total int NOT NULL
);
INSERT INTO public.customers SELECT n, 'Customer ' || n FROM generate_series(1, 100) n;
INSERT INTO public.orders SELECT n, n % 100 + 1, 10 + n % 90 FROM generate_series(1, 20000) n;
-- PostgreSQL database dump complete
