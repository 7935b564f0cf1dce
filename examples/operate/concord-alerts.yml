# Alerts with the severity `urgent` should page an operator. The others can wait until morning.
groups:
  - name: concord
    rules:
      - alert: ConcordNodeDown
        expr: up{job="concord"} == 0
        for: 2m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: "The other nodes keep accepting writes; with voters, while they are a majority. Restart this node; it catches up automatically."
      # It compares a peer's address with Prometheus's targets, so both must spell a node's host and port alike.
      - alert: ConcordNetworkSplit
        expr: >
          label_replace(concord_peer_up == 0, "target", "$1", "peer", "https?://(.*)")
          and on (job, target) label_replace(up == 1, "target", "$1", "instance", "(.*)")
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} does not reach {{ $labels.peer }}, which runs"
          description: "Their clients see different data, or get errors. concord doctor says why; check the network and the certificates."
      - alert: ConcordNodeTakesNoWrites
        expr: concord_ready == 0
        for: 2m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "See its log and concord status for the reason. The most common cause is a full disk."
      - alert: ConcordDiskNearlyFull
        expr: concord_disk_free_bytes < 2e9
        for: 10m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left for its data"
          description: "A node with a full disk serves reads and deletions, but rejects other writes."
      - alert: ConcordPartitionsUnavailable
        expr: concord_ring_partitions_unavailable > 0
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} reaches no complete copy of {{ $value }} partitions"
          description: "Requests for their keys fail. concord ring names the holders; start one of them."
      - alert: ConcordNoMajority
        expr: concord_agree_majority == 0
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} does not reach a majority of the etcd group"
          description: "Requests for agreed keys and locks fail. concord status lists the members; start those that are down."
      - alert: ConcordNoPrimary
        expr: sum by (job) (concord_primary) == 0
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "No node is the primary"
          description: "Requests wait or fail until a node takes over. concord doctor and the logs show why none does."
      - alert: ConcordTwoPrimaries
        expr: sum by (job) (concord_primary) > 1
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $value }} nodes are primaries at the same time"
          description: "The nodes cannot reach each other, so a job can run twice. Restore the network; their writes are then merged."
      - alert: ConcordNoSecondCopy
        expr: concord_primary_second_copy == 0 and concord_primary == 1
        for: 5m
        labels: { severity: urgent }
        annotations:
          summary: "The primary {{ $labels.instance }} has no second copy"
          description: "One more failure can lose acknowledged writes. concord doctor names the nodes that are down or behind."
      - alert: ConcordNodeCutOff
        expr: concord_voters_cut_off == 1
        for: 1m
        labels: { severity: urgent }
        annotations:
          summary: "{{ $labels.instance }} refuses requests, because it reaches no majority of the voters, or no primary"
          description: "concord status on that node names the voters that it misses. Start them, or restore the network."
      - alert: ConcordNoSpareVoter
        expr: concord_voters_spare == 0 and concord_voters > 2 and concord_primary == 1
        for: 5m
        labels: { severity: urgent }
        annotations:
          summary: "One more failure of a voter stops the cluster of {{ $labels.instance }}"
          description: "concord doctor names the voters that are down, behind or full. Stop no other node until they are up to date."
      - alert: ConcordVoterDiskFull
        expr: concord_voter_disk_full == 1 and on (instance) concord_primary == 1
        for: 2m
        labels: { severity: urgent }
        annotations:
          summary: "The disk of the voter {{ $labels.voter }} is full"
          description: "It stores no new values. Free some space on its disk, or delete keys."
      - alert: ConcordVotersPending
        expr: concord_voters_pending == 1
        for: 1h
        labels: { severity: look }
        annotations:
          summary: "The --voters of {{ $labels.instance }} has not taken effect"
          description: "concord status on that node says what the list waits for. All its voters must run with the same list."
      - alert: ConcordWasSplit
        expr: time() - max by (job) (concord_primary_split_timestamp_seconds) < 3600
        labels: { severity: look }
        annotations:
          summary: "There were two primaries until {{ $value | humanizeDuration }} ago"
          description: "Their writes were merged, but a job may have run twice. concord doctor shows the period."
      - alert: ConcordPartitionsShort
        expr: max by (job) (concord_ring_partitions_short) > 0
        for: 30m
        labels: { severity: look }
        annotations:
          summary: "{{ $value }} partitions are short of copies"
          description: "Nothing replaces the copies of a node that is down. Start it, or remove it with concord forget. concord ring shows the running moves."
      - alert: ConcordNodesDiffer
        expr: max by (instance, peer) (concord_peer_lag_seconds) > 600
        labels: { severity: look }
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} have held different data for ten minutes"
          description: "Run concord doctor to find the cause."
      - alert: ConcordKeysLost
        expr: concord_lost_keys > 0
        for: 10m
        labels: { severity: look }
        annotations:
          summary: "The disk of {{ $labels.instance }} has lost {{ $value }} keys, and no peer has sent them"
          description: "concord status lists the keys. Check the disk."
      - alert: ConcordNoBackup
        expr: concord_backup_failed > 0
        for: 1h
        labels: { severity: look }
        annotations:
          summary: "{{ $labels.instance }} could not make its last backup"
          description: "See its log and concord status for the reason. Older backups are kept."
      - alert: ConcordCertificateEnds
        expr: concord_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        labels: { severity: look }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "The log says whether it is the node's own or its CA's. Renew its own with concord certs. Nodes load new certificates without a restart."
      - alert: ConcordRenewalRefused
        expr: concord_certificate_renewal_refused == 1
        for: 10m
        labels: { severity: look }
        annotations:
          summary: "{{ $labels.instance }} has not loaded its new certificate ({{ $labels.reason }})"
          description: "concord doctor says why. Fix the files before the node restarts, because a start uses them as they are."
      - alert: ConcordClockOff
        expr: abs(concord_clock_offset_seconds) > 60
        for: 10m
        labels: { severity: look }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the cluster time by {{ $value | humanizeDuration }}"
          description: "Either may be wrong: concord doctor compares all clocks. Enable NTP before the next reboot."
      - alert: ConcordRemovalLags
        expr: concord_removal_lag_seconds > 3600
        for: 30m
        labels: { severity: look }
        annotations:
          summary: "{{ $labels.instance }} keeps values that expired up to {{ $value | humanizeDuration }} ago"
          description: "Its cluster time has been a guess since a reboot. concord doctor says which clock to correct, or which member to start or forget."
