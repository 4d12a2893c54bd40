# Two teams on the closed cluster of `init --hosts`, with the options in $options.

create_cluster 2 $options
serve_cluster 2
for n in 1 2; do eventually "grep FMQ9100I $n.log"; done
as() { ferrymq "${@:2}" --channel APP.SVRCONN --cert "$1.crt" --key "$1.key"; }
refused() { if "${@:2}" >~/out 2>&1; then false; else printed "$1"; fi; }
for team in pay risk; do ferrymq cert client "CN=$team,OU=Applications,OU=$team,O=FerryMQ" --dir cluster/certs --out $team; done

# The start is closed, and credentials that are sent are checked.
mqsc 'DEFINE QLOCAL(OTHER)'
refused 2035 as pay put OTHER x
refused 2035 as pay pub news x
as pay put ORDERS@QM2 hello
as risk get ORDERS --wait 60s -m QM2 | grep hello
ferrymq config check 2>~/out
printed "open to all applications: GROUP('Applications') has BROWSE,GET,PUT on QUEUE 'ORDERS'"
echo 'the right password' >right
echo 'the wrong password' >wrong
ferrymq auth user add clerk --group pay --new-password-file right
refused 2035 as pay browse ORDERS --user clerk --password-file wrong

# A refused or printed plan changes no queue manager.
for name in Pay pay.eu "x')" dlq nobody; do refused 'invalid value' ferrymq team add "$name"; done
everyone="SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Applications')"
ferrymq mqsc QM2 -e "$everyone AUTHADD(GET)"
eventually 'ferrymq config check -m QM2 2>&1 | grep -F "QUEUE '\''**"'
refused "$everyone AUTHRMV(ALL)" ferrymq team add pay
ferrymq mqsc QM2 -e "$everyone AUTHRMV(ALL)"
ferrymq team add pay --dry-run | grep -F "DEFINE QUOTA('PAY')"
[ "$(ferrymq config export | grep -c QUOTA)" = 0 ]

ferrymq team add pay --limit 1 | grep 'on QM1, QM2'
ferrymq team add risk
mqsc "ALTER REDELIVERY('PAY.*.>') MAXFAIL(1); ALTER REDELIVERY('SYSTEM.TOPIC.pay.>') MAXFAIL(1)"
mqsc "SET AUTHREC PROFILE('PAY.**') OBJTYPE(QUEUE) GROUP('pay') AUTHRMV(CLR)"
ferrymq team add pay
mqsc "DISPLAY AUTHREC PROFILE('PAY.**') OBJTYPE(QUEUE) GROUP('pay')" | grep AUTHLIST | grep -v CLR
mqsc "DISPLAY QUOTA(PAY) MAXFSIZE" | grep -F 'MAXFSIZE(1)'
mqsc 'DEFINE QLOCAL(PAY.IN); DEFINE QLOCAL(RISK.IN)'
as risk put PAY.IN first --user clerk --password-file right
as pay reply PAY.IN --exec false --count 1 || true
eventually 'depth DLQ.PAY.IN 1'
as pay browse DLQ.PAY.IN | grep first
for command in 'get PAY.IN' 'put PAY.IN x' 'browse DLQ.PAY.IN' 'browse EXP.PAY.IN' 'sub pay/events' 'sub #' 'pub pay/events x'; do
    refused 2035 as risk $command
    refused 2035 as risk $command -m QM2
done

if [ -z "$options" ]; then
    as risk put PAY.IN@QM1 forged -m QM2
    eventually 'depth DEAD.LETTER.QUEUE 1'
    mqsc 'CLEAR QLOCAL(DEAD.LETTER.QUEUE)'
else
    refused 2035 as risk put PAY.IN@QM1 forged -m QM2
fi
depth PAY.IN 0

# A request crosses to the other queue manager after one more grant.
ferrymq mqsc QM2 -e "DEFINE QLOCAL(RISK.CHECKS); SET AUTHREC PROFILE(RISK.CHECKS) OBJTYPE(QUEUE) GROUP('pay') AUTHADD(PUT)"
as risk reply RISK.CHECKS --text approved --count 1 -m QM2 &
as pay request RISK.CHECKS@QM2 order --wait 60s | grep approved
wait $!

# A team at its limit stops only itself.
as pay sub pay/events --durable events --wait 0s || [ $? = 4 ]
head -c 1048576 /dev/zero | as pay put PAY.IN
refused "QUOTA('PAY')" as pay put PAY.IN x
refused 2502 as pay pub pay/events x
depth DEAD.LETTER.QUEUE 0
as risk put RISK.IN x
if [ -n "$options" ]; then
    as pay pub pay/events accepted -m QM2
    as pay sub pay/events --durable events --count 1 --wait 60s | grep accepted
    depth DEAD.LETTER.QUEUE 0
    eventually 'refused 2053 as pay put PAY.IN@QM1 x -m QM2'
    ferrymq team add pay --limit 5
    eventually 'as pay put PAY.IN@QM1 x -m QM2'
fi
