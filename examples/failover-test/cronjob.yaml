# Every Monday at 4:00, the address of a Service moves to another node and back. The Job fails if clients could not connect
# for more than a second.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: failover-test
  namespace: metallb-system
spec:
  schedule: "0 4 * * 1"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          serviceAccountName: failover-test
          restartPolicy: Never
          containers:
            - name: failover-test
              # The image of your controllers, which contains the CLI.
              image: localhost/metallb-ts/controller:v0.2.0
              command: [metallb, failover-test, default/whoami, --limit=1s, --metallb-namespace=metallb-system]
