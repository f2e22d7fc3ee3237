# Kubernetes: an indexed Job of 16 pods shares the seeds. Pods that are killed continue where they
# were. This needs Kubernetes 1.33 or later, and an `image` with a shell and the simulator at /vsr-sim.
#
#   kubectl apply -f docs/ci/kubernetes.yaml
#   kubectl wait --for=condition=complete --timeout=24h job/simulate
#   kubectl apply -f docs/ci/kubernetes-merge.yaml
#
# If one slice keeps failing, the others finish, and the Job ends as failed instead of complete. You
# can still merge its results, which lists the missing seeds.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: simulate
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: simulate
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  # Each slice has its own retries. With `backoffLimit`, all 16 would share them.
  backoffLimitPerIndex: 6
  podFailurePolicy:
    rules:
      # An eviction or a preemption does not use up a retry.
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
      # The exit code 2 is a mistake in the command, which no retry can fix.
      - action: FailJob
        onExitCodes: { operator: In, values: [2] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sweep
          image: registry.example.com/vsr-sim
          workingDir: /shards
          env:
            # Kubernetes numbers the pods but does not count them. Must equal `completions`.
            - name: JOB_COMPLETIONS
              value: "16"
          command: [/bin/sh, -c]
          # The exit codes 10 to 30 are results, which `merge` reports. Any other one is an error.
          args:
            - /vsr-sim sweep --seeds 0..1000000 --profile mixed --partition auto
              --out shard-$JOB_COMPLETION_INDEX --resume ||
              { code=$?; [ $code -ge 10 ] && [ $code -le 30 ] || exit $code; }
          resources:
            requests: { cpu: "2", memory: 512Mi }
          volumeMounts:
            - { name: shards, mountPath: /shards }
      volumes:
        - name: shards
          persistentVolumeClaim: { claimName: simulate }
