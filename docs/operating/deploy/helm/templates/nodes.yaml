{{- $name := include "seawall.name" . }}
{{- $domain := printf "%s-nodes.%s.svc" $name .Release.Namespace }}
{{- $ports := include "seawall.ports" . | fromYaml }}
{{- $founds := has "metadata" .Values.roles }}
{{- if not (or $founds .Values.metadataAddresses) }}
{{- fail "metadataAddresses: needed without the role metadata" }}
{{- end }}
{{- $metadata := .Values.metadataAddresses }}
{{- $founders := list }}
{{- if $founds }}
{{- $metadata = list }}
{{- range $member := untilStep 1 (int (add1 .Values.replicas)) 1 }}
{{- $address := printf "%s-%d.%s:7000" $name $member $domain }}
{{- $metadata = append $metadata $address }}
{{- $founders = append $founders (printf "%d@%s" $member $address) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "seawall.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # Nodes wait for each other at the first start. Updates still replace one at a time, when the one before is ready.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # A pod's number is its node's member id, and ids start at 1.
  ordinals: {start: 1}
  selector:
    matchLabels: {{- include "seawall.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "seawall.selector" . | nindent 8 }}
      annotations:
        seawall/settings: {{ .Values.settings | sha256sum }}
    spec:
      automountServiceAccountToken: false
      # Variables named after services would be taken for settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {{- include "seawall.selector" . | nindent 20 }}
          {{- if .Values.oneNodePerMachine }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "seawall.selector" . | nindent 18 }}
          {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: seawall
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, /etc/seawall/seawall.toml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Kubernetes copies the zone to pods from version 1.35 on. Without it a node has no rack.
            - name: SEAWALL_BOOKIE_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- if $founds }}
            - name: SEAWALL_METADATA_MEMBER
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: SEAWALL_METADATA_FOUNDERS, value: {{ join "," $founders | quote }}}
            {{- end }}
            - {name: SEAWALL_METADATA_ADDRESSES, value: {{ join "," $metadata | quote }}}
            - {name: SEAWALL_ROLES, value: {{ join "," .Values.roles | quote }}}
            - {name: SEAWALL_DATA, value: /data}
            - {name: SEAWALL_LISTEN, value: 0.0.0.0}
            {{- range $section, $port := dict "rpc" 7000 "pulsar" 6650 "http" 8080 "grpc" 9090 "kafka" 9092 }}
            - {name: SEAWALL_{{ upper $section }}_ADVERTISED, value: "$(POD).{{ $domain }}:{{ $port }}"}
            {{- end }}
            # The network policy or nodeTls protects the node-to-node port.
            - {name: SEAWALL_ACCESS_OPEN, value: "true"}
            {{- if .Values.access.enabled }}
            - {name: SEAWALL_ACCESS_ENABLED, value: "true"}
            - {name: SEAWALL_ACCESS_TOKEN_KEYS, value: /etc/seawall/access/token.key}
            - {name: SEAWALL_ACCESS_SUPERUSERS, value: admin}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: SEAWALL_TLS_CERTIFICATE, value: /etc/seawall/tls/tls.crt}
            - {name: SEAWALL_TLS_KEY, value: /etc/seawall/tls/tls.key}
            {{- end }}
            {{- if .Values.nodeTls.secret }}
            - {name: SEAWALL_NODES_CERTIFICATE, value: /etc/seawall/nodes/tls.crt}
            - {name: SEAWALL_NODES_KEY, value: /etc/seawall/nodes/tls.key}
            - {name: SEAWALL_NODES_AUTHORITIES, value: /etc/seawall/nodes/ca.crt}
            - {name: SEAWALL_NODES_ENCRYPTION, value: {{ .Values.nodeTls.encryption }}}
            {{- end }}
          ports:
            - {name: nodes, containerPort: 7000}
            {{- range $port, $number := $ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # Full bookies must not take all nodes out of the service: consuming and deleting are the way out.
            httpGet: {path: "/health/ready?allowReadOnly=true", port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # New clients stop coming before the node hands over its topics.
            preStop: {sleep: {seconds: 5}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/seawall/seawall.toml, subPath: seawall.toml}
            {{- if .Values.access.enabled }}
            - {name: access, mountPath: /etc/seawall/access, readOnly: true}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/seawall/tls, readOnly: true}
            {{- end }}
            {{- if .Values.nodeTls.secret }}
            - {name: nodes, mountPath: /etc/seawall/nodes, readOnly: true}
            {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ $name }}}
        {{- if .Values.access.enabled }}
        - name: access
          secret: {secretName: {{ include "seawall.keySecret" . }}}
        {{- end }}
        {{- if .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ .Values.tls.secret }}}
        {{- end }}
        {{- if .Values.nodeTls.secret }}
        - name: nodes
          secret: {secretName: {{ .Values.nodeTls.secret }}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "seawall.labels" . | nindent 4 }}
data:
  seawall.toml: {{ .Values.settings | quote }}
{{- if and .Values.access.enabled (not .Values.access.keySecret) }}
{{- $secret := include "seawall.keySecret" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $secret | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "seawall.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  token.key: {{ dig "data" "token.key" (randAlphaNum 64 | b64enc) $existing }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "seawall.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "seawall.selector" . | nindent 6 }}
