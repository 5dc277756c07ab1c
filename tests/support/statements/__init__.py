"""The witness for statements: is what vmferry says true?

Whoever runs the cluster fills a `Record` with what really happened, and gives it to the judges,
together with what vmferry has said. Nothing here imports vmferry.

| judge | compares with the record |
|---|---|
| `outages.judge_since`, `judge_why`, `judge_report` | the outages in the history |
| `events.judge_watch` | the failures and recoveries of `watch`, and the hooks that it ran |
| `alarms.judge_check`, `judge_audit`, `judge_header` | alarms during an operation that goes well |
| `forecasts.judge_forecast`, `judge_failover` | the audit's forecast for the loss of a node |
| `reasons.judge_reasons`, `judge_entries` | the reasons for a VM's state and place, and authors |

Each judge is pure, and returns its complaints as a list of sentences. Times are seconds since 1970.
`tolerance_s` is how far a time in a statement may be from the time in the record.
"""
