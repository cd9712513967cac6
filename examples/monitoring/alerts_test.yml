rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - series: 'redflag_updates_total{artifact="app 2",region="eu",result="rolled_back",class="health",instance="n1"}'
        values: '0+2x30'
      - series: 'redflag_updates_total{artifact="app 2",region="eu",result="succeeded",class="",instance="n1"}'
        values: '0+4x30'
      - series: 'redflag_updates_total{artifact="app 1",region="eu",result="succeeded",class="",instance="n1"}'
        values: '0+4x30'
      - series: 'redflag_raft_leader{instance="n1"}'
        values: '1x10 0x20'
      - series: 'redflag_raft_staleness_seconds{instance="n1"}'
        values: '1x30'
      - series: 'redflag_health_check_status{instance="n1",check="disk"}'
        values: '0x10 2x20'
      - series: 'redflag_health_check_status{instance="n1",check="queue"}'
        values: '0x10 1x20'
      - series: 'redflag_queue_oldest_pending_seconds{instance="n1"}' # one machine is off for weeks
        values: '900000x30'
    alert_rule_test:
      - eval_time: 25m
        alertname: RedFlagUpdatesFail
        exp_alerts:
          - exp_labels: {severity: critical, artifact: "app 2"}
            exp_annotations:
              summary: "More than 10 % of the updates to app 2 fail"
              description: "redflag metrics updates --from 1h --step 5m --by class; pause with redflag rollout pause ID."
      - eval_time: 8m
        alertname: RedFlagNoLeader
      - eval_time: 20m
        alertname: RedFlagNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The cluster has no leader: no changes are possible without a majority"
              description: "Start the silent voters. If they are lost for good: redflag node recover."
      - eval_time: 20m
        alertname: RedFlagHealthCritical
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, check: disk}
            exp_annotations:
              summary: "disk is critical on n1"
              description: "redflag health shows the next step."
      - eval_time: 9m
        alertname: RedFlagRolloutStuck
      - eval_time: 25m
        alertname: RedFlagRolloutStuck
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "A rollout has halted, fails, or makes no progress"
              description: "redflag health names the rollout and the next step."

  - interval: 1m
    input_series:
      - {series: 'redflag_event_agents{instance="n1",kind="rollout_failed",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_silent",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_restarting",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_degraded",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_cloned",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_withdrawn",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="security_overdue",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n2",kind="agents_silent",state="open"}', values: '3 0'}
      - {series: 'redflag_event_agents{instance="n1",kind="agents_silent",state="acknowledged"}', values: '0 3'}
    alert_rule_test:
      - eval_time: 0m
        alertname: RedFlagRolloutFailed
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "A rollout has failed on 3 agents", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagAgentsSilent
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents are silent", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagAgentsRestarting
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents restart in a loop", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagAgentsDegraded
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents cannot install anything", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagAgentsCloned
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents have been cloned", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagWithdrawnVersion
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents still have a version that was rolled back", description: "redflag events names them and the next step."}
      - eval_time: 0m
        alertname: RedFlagSecurityOverdue
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "3 agents have overdue security updates", description: "redflag events names them and the next step."}
      - eval_time: 1m
        alertname: RedFlagAgentsSilent
