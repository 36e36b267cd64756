# Runs no node, and restores the newest backup into a new volume for pod 0. Remove it when the Job is complete:
# it owns that volume's claim, which `kubectl delete -k` would delete.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - job.yaml
replicas:
  - { name: watershed, count: 0 }
# The Job has the image, the settings and the kind of volume of a node.
replacements:
  - source: { kind: StatefulSet, name: watershed, fieldPath: spec.template.spec }
    targets:
      - select: { kind: Job, name: watershed-restore }
        fieldPaths: [spec.template.spec]
  - source: { kind: StatefulSet, name: watershed, fieldPath: spec.volumeClaimTemplates.0.spec }
    targets:
      - select: { kind: PersistentVolumeClaim, name: data-watershed-0 }
        fieldPaths: [spec]
# Unlike `patches`, these run after the replacements.
transformers:
  - command.yaml
