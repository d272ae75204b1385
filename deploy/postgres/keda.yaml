# Workers that scale to zero: KEDA starts a Job while the work "shop" has something to do. The program is that of
# docs/guides/durable/on-demand.md, in the image of deploy/docker/Dockerfile. Before you apply this:
#   kubectl create secret generic shop-database --from-file=url=database-url --from-file=reader=reader-url
#   npx cardumen work views
# "reader" is the URL of a role that may only read the views.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: shop-reader
spec:
  secretTargetRef:
    - { parameter: connection, name: shop-database, key: reader }
---
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: shop
spec:
  pollingInterval: 10
  maxReplicaCount: 5
  # A new image does not end the Jobs that are running.
  rollout: { strategy: gradual }
  triggers:
    # One Job for each 20 runs. A killed Job's runs count as running until the next Job has taken them over.
    - type: postgresql
      authenticationRef: { name: shop-reader }
      metadata:
        query: select coalesce(sum(due + running), 0) from cardumen_views.work_demand where work = 'shop'
        targetQueryValue: '20'
    # The safety net, for what the view does not count: a new release, its schedules, and upkeep such as erasure.
    - type: cron
      metadata: { timezone: Etc/UTC, start: 0 * * * *, end: 1 * * * *, desiredReplicas: '1' }
  jobTargetRef:
    # The next Job is the retry.
    backoffLimit: 0
    # A minute more than the program's forMs.
    activeDeadlineSeconds: 660
    template:
      spec:
        restartPolicy: Never
        automountServiceAccountToken: false
        enableServiceLinks: false
        securityContext: { runAsNonRoot: true }
        containers:
          - name: worker
            image: shop:1
            args: [node, work-off.js]
            env:
              - name: CARDUMEN_ENGINE
                valueFrom:
                  secretKeyRef: { name: shop-database, key: url }
            resources:
              requests: { cpu: 500m, memory: 512Mi }
