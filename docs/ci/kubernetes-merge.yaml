# Kubernetes: joins the results of docs/ci/kubernetes.yaml. `kubectl logs job/merge` shows them.
apiVersion: batch/v1
kind: Job
metadata:
  name: merge
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: registry.example.com/vsr-sim
          workingDir: /shards
          command: [/bin/sh, -c]
          args: ["/vsr-sim merge shard-*/ --out results"]
          volumeMounts:
            - { name: shards, mountPath: /shards }
      volumes:
        - name: shards
          persistentVolumeClaim: { claimName: simulate }
