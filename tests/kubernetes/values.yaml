# What the chart needs in the test cluster, besides the image's tag and the bucket.
image: {repository: localhost/pagefs}
sidecars: {enabled: false}
controller: {replicas: 1}
