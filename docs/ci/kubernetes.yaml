# Kubernetes: an indexed Job of 16 pods shares the seeds. Pods that are killed continue where they
# were. `image` needs the simulator at /vsr-sim and a shell.
#
#   kubectl apply -f docs/ci/kubernetes.yaml
#   kubectl wait --for=condition=complete --timeout=24h job/simulate
#   kubectl apply -f docs/ci/kubernetes-merge.yaml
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
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: sweep
          image: registry.example.com/vsr-sim
          workingDir: /shards
          env:
            # Kubernetes numbers the pods but does not count them. Must equal `completions`.
            - name: JOB_COMPLETIONS
              value: "16"
          command: [/bin/sh, -c]
          # Exit codes from 10 on are findings, which `merge` reports.
          args:
            - /vsr-sim sweep --seeds 0..1000000 --partition auto
              --out shard-$JOB_COMPLETION_INDEX --resume || test $? -ge 10
          resources:
            requests: { cpu: "2", memory: 512Mi }
          volumeMounts:
            - { name: shards, mountPath: /shards }
      volumes:
        - name: shards
          persistentVolumeClaim: { claimName: simulate }
