# Runs a sweep in eight shards. Requires your own image with `sim` on its PATH and `scenarios/` in
# its working directory, and a volume that all pods can write to.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  # A shard with a failing run is not retried, and the other shards continue (Kubernetes 1.29+).
  backoffLimitPerIndex: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sim
          image: seedlog-sim
          env:
            - { name: COMMIT, value: "the commit that the image was built from" }
          command:
            - sh
            - -c
            - >-
              sim sweep scenarios/*.toml --zoo scenarios/zoo --fresh "$COMMIT" --seeds 0..200 --set conformance=true
              --undecided 100 --shard auto/8 --jobs 2 --json > "/parts/part-$JOB_COMPLETION_INDEX.jsonl"
          resources:
            requests: { cpu: "2", memory: 512Mi }
          volumeMounts:
            - { name: parts, mountPath: /parts }
      volumes:
        - name: parts
          persistentVolumeClaim: { claimName: sweep-parts }
