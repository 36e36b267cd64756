# A daily backup to the bucket that the Secret `watershed-backup` names; `install.sh --backup` creates it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - cron-job.yaml
replacements:
  - source: { kind: StatefulSet, name: watershed, fieldPath: spec.template.spec.containers.0.image }
    targets:
      - select: { kind: CronJob, name: watershed-backup }
        fieldPaths: [spec.jobTemplate.spec.template.spec.containers.0.image]
