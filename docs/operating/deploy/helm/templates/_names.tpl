{{- define "seawall.name" -}}
{{- if contains "seawall" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-seawall{{ end }}
{{- end }}

{{- define "seawall.selector" -}}
app.kubernetes.io/name: seawall
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "seawall.labels" -}}
{{ include "seawall.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "seawall.keySecret" -}}
{{ .Values.access.keySecret | default (printf "%s-access" (include "seawall.name" .)) }}
{{- end }}

{{- /* The ports of clients. */}}
{{- define "seawall.ports" -}}
{pulsar: 6650, http: 8080, grpc: 9090, kafka: 9092{{ if .Values.tls.secret }}, pulsar-tls: 6651, https: 8443, grpc-tls: 9091, kafka-tls: 9093{{ end }}}
{{- end }}
