# A StreamBus cluster of three brokers on Kubernetes 1.28 or later: the Helm chart with TLS, users and its other defaults.
# Do not edit it here; change the chart, and run make manifest.
#
# Create the Secrets streambus-tls and streambus-users as in docs/operations/kubernetes.md, and then run:
#
#   kubectl apply -f deploy/kubernetes.yaml
#   kubectl rollout status statefulset/streambus
#
# Applications in the namespace connect to streambus:9092 with SASL_SSL.
---
# Source: streambus/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: streambus
  labels: {app.kubernetes.io/name: streambus}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: streambus}
  policyTypes: [Ingress]
  ingress:
    - from: # the pods of this namespace; add a namespaceSelector for others
        - podSelector: {}
      ports:
        - {port: kafka}
        - {port: http}
        - {port: web}
    - from: # brokers only
        - podSelector:
            matchLabels: {app.kubernetes.io/name: streambus}
      ports:
        - {port: brokers}

---
# Source: streambus/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: streambus
  labels: {app.kubernetes.io/name: streambus}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: streambus}

---
# Source: streambus/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: streambus
  labels: {app.kubernetes.io/name: streambus}
spec: # the bootstrap address; each broker advertises its own
  selector: {app.kubernetes.io/name: streambus}
  ports:
    - {name: kafka, port: 9092}
    - {name: web, port: 9645} # the console and the schema registry
---
# Source: streambus/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: streambus-brokers
  labels: {app.kubernetes.io/name: streambus}
spec: # a DNS name per broker, published before it is ready, because brokers need a quorum to become ready
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: streambus}
  ports:
    - {name: kafka, port: 9092}
    - {name: brokers, port: 9093}
    - {name: http, port: 9644}

---
# Source: streambus/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: streambus
  labels: {app.kubernetes.io/name: streambus}
spec:
  replicas: 3
  serviceName: streambus-brokers
  podManagementPolicy: Parallel # the first three brokers bootstrap the quorum together
  selector:
    matchLabels: {app.kubernetes.io/name: streambus}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: streambus
      annotations:
        prometheus.io/port: "9644"
        prometheus.io/scrape: "true"
    spec:
      # the wait of the preStop hook, and 90 s to transfer leadership, drain requests and flush
      terminationGracePeriodSeconds: 990
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints: # so that a failure affects as few brokers as possible
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: streambus}
      containers:
        - name: broker
          image: ghcr.io/streambus/streambus:latest
          args:
            - broker
            - --insecure # allows listeners without TLS or authentication, such as the one for probes and metrics
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: STREAMBUS_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: STREAMBUS_LISTENERS
              value: SASL_SSL://:9092,BROKERS://:9093
            - name: STREAMBUS_ADVERTISED_LISTENERS
              value: SASL_SSL://$(POD_NAME).streambus-brokers.$(POD_NAMESPACE).svc:9092,BROKERS://$(POD_NAME).streambus-brokers.$(POD_NAMESPACE).svc:9093
            - name: STREAMBUS_LISTENER_SECURITY_PROTOCOL_MAP
              value: SASL_SSL:SASL_SSL,BROKERS:SSL
            - name: STREAMBUS_INTER_BROKER_LISTENER_NAME
              value: BROKERS
            - name: STREAMBUS_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS # the same for any number of brokers
              value: streambus-0.streambus-brokers.$(POD_NAMESPACE).svc:9093,streambus-1.streambus-brokers.$(POD_NAMESPACE).svc:9093,streambus-2.streambus-brokers.$(POD_NAMESPACE).svc:9093
            - name: STREAMBUS_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: STREAMBUS_MIN_INSYNC_REPLICAS
              value: "2"
            - name: STREAMBUS_HTTP_LISTENERS
              value: http://:9644
            - name: STREAMBUS_WEB_LISTENERS
              value: https://:9645
            - name: STREAMBUS_HTTP_HOSTS # the names of the service
              value: streambus,streambus.$(POD_NAMESPACE),streambus.$(POD_NAMESPACE).svc,streambus.$(POD_NAMESPACE).svc.cluster.local
            - name: STREAMBUS_TLS_CERT_FILE
              value: /etc/streambus/tls/tls.crt
            - name: STREAMBUS_TLS_KEY_FILE
              value: /etc/streambus/tls/tls.key
            - name: STREAMBUS_TLS_CA_FILE
              value: /etc/streambus/tls/ca.crt
            - name: STREAMBUS_LISTENER_NAME_BROKERS_SSL_CLIENT_AUTH
              value: required
            - name: STREAMBUS_BOOTSTRAP_USER_FILE
              value: /etc/streambus/users/users
            - name: STREAMBUS_SUPER_USERS
              value: "User:admin"
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: brokers, containerPort: 9093}
            - {name: http, containerPort: 9644}
            - {name: web, containerPort: 9645}
          lifecycle:
            preStop: # the broker keeps serving until the cluster can spare it
              exec:
                command: [/usr/bin/streambus, cluster, can-stop, --pre-stop, --wait=900s, --data-dir=/var/lib/streambus]
          readinessProbe: # gates each step of a rolling update
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          livenessProbe: # passes during recovery, which may take long
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/streambus}
            - {name: tls, mountPath: /etc/streambus/tls, readOnly: true}
            - {name: users, mountPath: /etc/streambus/users, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: streambus-tls, defaultMode: 288} # 0440
        - name: users
          secret: {secretName: streambus-users, defaultMode: 288} # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
