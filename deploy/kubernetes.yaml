# Three nodes. deploy/README.md has the steps: create the secrets, apply this file, and run `cluster init` once, by hand.
# It meets the `restricted` Pod Security Standard and Kubernetes' schemas, but no Kubernetes cluster has run it.
#
# One settings file per pod, because a node id belongs to its data. After a lost volume, the pod rejoins under a new id;
# see deploy/README.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: lease-store
data:
  lease-store-0.toml: |
    listen = "0.0.0.0:7420"
    admin = "0.0.0.0:7421"
    password-file = "/secrets/password"
    tls-cert = "/certificates/node-1.pem"
    tls-key = "/certificates/node-1.key"
    tls-ca = "/certificates/ca.pem"
    [cluster]
    node-id = 1
    peer-listen = "0.0.0.0:7422"
    members = { 1 = "lease-store-0.lease-store-nodes:7422", 2 = "lease-store-1.lease-store-nodes:7422", 3 = "lease-store-2.lease-store-nodes:7422" }
  lease-store-1.toml: |
    listen = "0.0.0.0:7420"
    admin = "0.0.0.0:7421"
    password-file = "/secrets/password"
    tls-cert = "/certificates/node-2.pem"
    tls-key = "/certificates/node-2.key"
    tls-ca = "/certificates/ca.pem"
    [cluster]
    node-id = 2
    peer-listen = "0.0.0.0:7422"
    members = { 1 = "lease-store-0.lease-store-nodes:7422", 2 = "lease-store-1.lease-store-nodes:7422", 3 = "lease-store-2.lease-store-nodes:7422" }
  lease-store-2.toml: |
    listen = "0.0.0.0:7420"
    admin = "0.0.0.0:7421"
    password-file = "/secrets/password"
    tls-cert = "/certificates/node-3.pem"
    tls-key = "/certificates/node-3.key"
    tls-ca = "/certificates/ca.pem"
    [cluster]
    node-id = 3
    peer-listen = "0.0.0.0:7422"
    members = { 1 = "lease-store-0.lease-store-nodes:7422", 2 = "lease-store-1.lease-store-nodes:7422", 3 = "lease-store-2.lease-store-nodes:7422" }
---
# The ready pods, for clients and backups. Any node serves any command.
apiVersion: v1
kind: Service
metadata:
  name: lease-store
spec:
  selector: {app: lease-store}
  ports:
    - {name: resp, port: 7420}
    - {name: admin, port: 7421}
---
# A DNS name for each pod, even before it is ready, because the cluster forms only when all are reachable.
apiVersion: v1
kind: Service
metadata:
  name: lease-store-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: lease-store}
  ports:
    - {name: resp, port: 7420}
    - {name: admin, port: 7421}
    - {name: peers, port: 7422}
---
# A drain evicts one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lease-store
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: lease-store}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lease-store
spec:
  serviceName: lease-store-nodes
  replicas: 3
  # Start all pods together, because none is ready before the cluster has formed.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update restarts a pod even while another is down, which loses the quorum. Pods therefore keep
  # their old template until they are deleted; see "Upgrade" in deploy/README.md.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: lease-store}
  template:
    metadata:
      labels: {app: lease-store}
    spec:
      # Time for the preStop hook, and then to transfer leadership and finish the requests in flight.
      terminationGracePeriodSeconds: 75
      securityContext:
        runAsNonRoot: true
        runAsUser: 7420
        fsGroup: 7420
        seccompProfile: {type: RuntimeDefault}
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: lease-store}
      containers:
        - name: lease-store
          image: lease-store:0.10.0
          args: ["--config", "/config/$(POD_NAME).toml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: resp, containerPort: 7420}
            - {name: admin, containerPort: 7421}
            - {name: peers, containerPort: 7422}
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: HTTPS}
            periodSeconds: 2
          # /healthz also answers while the node waits for its peers.
          livenessProbe:
            httpGet: {path: /healthz, port: admin, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 6
          # Two ready pods may not reach each other yet, so a pod waits for a healthy cluster, unless status 1 says that
          # it does not serve. If the hook fails, the pod still stops gracefully.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, '"$@"; test $? = 1 || "$@" --wait=45s', hook, lease-store, cluster, health, "--admin=https://localhost:7421", --tls-ca=/certificates/ca.pem]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          resources:
            requests: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /config}
            - {name: secrets, mountPath: /secrets}
            - {name: certificates, mountPath: /certificates}
      volumes:
        - {name: config, configMap: {name: lease-store}}
        - {name: secrets, secret: {secretName: lease-store}}
        - {name: certificates, secret: {secretName: lease-store-certificates}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
# Prometheus's scrape job; see deploy/README.md. The alerts need a job that has only this cluster's pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: lease-store-scrape
data:
  lease-store.yaml: |
    scrape_configs:
      - job_name: lease-store
        scrape_interval: 15s
        scheme: https
        tls_config: {ca_file: /etc/prometheus/lease-store/ca.pem, server_name: lease-store}
        static_configs:
          - targets:
              - lease-store-0.lease-store-nodes.default.svc:7421
              - lease-store-1.lease-store-nodes.default.svc:7421
              - lease-store-2.lease-store-nodes.default.svc:7421
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: lease-store-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
# One backup for each day of the week. A file is replaced only after its successor has been verified.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: lease-store-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels: {app: lease-store-backup}
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 7420
            fsGroup: 7420
            seccompProfile: {type: RuntimeDefault}
          automountServiceAccountToken: false
          containers:
            - name: backup
              image: lease-store:0.10.0
              command: [sh, -c]
              args:
                - >-
                  exec lease-store backup "/backups/$(date +%a).backup" --admin https://lease-store:7421
                  --tls-ca /certificates/ca.pem --password-file /secrets/password
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
                readOnlyRootFilesystem: true
              resources:
                requests: {cpu: 100m, memory: 512Mi}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secrets, mountPath: /secrets}
                - {name: certificates, mountPath: /certificates}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: lease-store-backups}}
            - {name: secrets, secret: {secretName: lease-store}}
            - {name: certificates, secret: {secretName: lease-store-certificates, items: [{key: ca.pem, path: ca.pem}]}}
