# The pages whose examples run against `ferrymq dev`.

doc rest/rest-api.1 'ferrymq dev' 'ferrymq dev --port 0 >dev.out'
eventually 'grep /console/ dev.out && grep context: dev.out'
doc rest/rest-api.2 http://127.0.0.1:9080 "$(grep -o 'http://[^/]*/console' dev.out | sed 's,/console,,;q')" '-sS' '-fsS'
printed hello
printed 'CURDEPTH(0)'
mqsc 'ALTER QLOCAL(DEV.QUEUE.1) BOTHRESH(1)'
fail 1 locked DEV.QUEUE.1
eventually 'depth DEV.DEAD.LETTER.QUEUE 1'
doc rest/jobs.1
ferrymq get DEV.QUEUE.1 --wait 60s

doc mqsc/running-commands.1
printed 'CURDEPTH(0)'
doc ibm-mq/commands.1
printed 'DEADQ(DEV.DEAD.LETTER.QUEUE)'
printed MQRC_Q_FULL

doc messaging/selectors.1
printed large
doc messaging/triggers.1
ferrymq get APP.INITQ --wait 120s --no-convert >trigger &
ferrymq put BILLS bill
wait $!
grep -a /opt/billing/run trigger

doc publish-subscribe/publishsubscribe.1
printed 'leaves at 12:15'
doc publish-subscribe/publishsubscribe.2
mqsc "DEFINE SUB(NEWS) TOPICSTR('ferry/news') DEST(DEV.QUEUE.3)"
ferrymq put FERRY.NEWS news
depth DEV.QUEUE.3 1
doc publish-subscribe/retained-publications.1
depth SYSTEM.RETAINED.PUB.QUEUE 0

cp "$REPOSITORY/tests/fixtures/ibm/default-objects.mqsc" qm1.mqsc
doc definitions/from-ibm-mq.1
printed accepted
doc definitions/export-diff-and-apply.1
echo 'DEFINE QLOCAL(REVIEWED)' >>qm1.mqsc
version=$(ferrymq config diff qm1.mqsc -o json | jq -e .version)
doc definitions/export-diff-and-apply.2 4711 "$version"
depth REVIEWED 0

ferrymq reply REVIEWED --echo 2>stopped &
eventually "mqsc 'DISPLAY QSTATUS(REVIEWED) IPPROCS' | grep -F 'IPPROCS(1)'"
connection=$(mqsc 'DISPLAY CONN(*)' | sed -n 's/.* CONN(\([0-9A-F]\+\)).*/\1/p' | sort | tail -1)
doc tls/open-connections.1 000000000000002A "$connection"
wait $! || true
grep 2203 stopped

doc console/in-production.1 <<<'a long password'
ferrymq auth user list | grep alice
doc authority/authority-records.1
mqsc 'DISPLAY QMGR AUTHREC' | grep -F 'AUTHREC(ENABLED)'
doc authority/diagnosing-a-refusal.1
printed PUT
