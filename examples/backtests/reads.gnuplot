set terminal svg size 760,340 font "sans,13" background "white"
set output "reads.svg"
set xlabel "seconds; five runs: cold, warm, revised, servers away, repeated"
set ylabel "ms to read all years of one symbol"
set logscale y
set grid ytics
set key above
plot for [source in "replicas snapshot DuckDB"] "reads.tsv" \
    using 1:(strcol(2) eq source ? $3 : NaN) title source pointtype 7 pointsize 0.35
