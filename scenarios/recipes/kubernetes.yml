# Runs a campaign as an Indexed Job, on Kubernetes 1.33 or later. It needs a ReadWriteMany claim, and an image with
# `trial`: push the image archive of a release to your registry.
#
#   kubectl apply -f kubernetes.yml
#
# When the job has ended, `trial merge /results/1 --ci-build-id UID` gives the verdict, in any pod that mounts the claim. The UID keeps
# the results of an earlier job out of the verdict. This command prints it:
#
#   kubectl get job trial-1 -o jsonpath='{.metadata.uid}'
apiVersion: batch/v1
kind: Job
metadata:
  name: trial-1
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  # A new pod continues the shard of the one before it.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
      # These are results, which another attempt would not change.
      - action: FailIndex
        onExitCodes: { operator: In, values: [2, 4, 10, 11, 12, 14, 101] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: trial
          image: YOUR-IMAGE
          command: [trial, explore, --swarm, --runs, "20000", --campaign, "1", --shard, auto, --out, /results/1]
          env:
            # The same as `completions`: Kubernetes provides only the index.
            - { name: TRIAL_SHARDS, value: "8" }
            - name: TRIAL_CI_BUILD_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']" } }
          resources:
            limits: { cpu: "4", memory: 8Gi }
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: trial-results }
