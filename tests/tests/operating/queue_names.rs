//! A queue has the application's name in every interface, also if release 0.2.0 stored it under an adapted one.

use ferrymq_tests::command_line::Home;

use crate::operating::shell::{self, repository};

/// Starts a node on the data of `names.sh`. `has TEXT COMMAND...` checks the output of a command.
const SETUP: &str = r#"
echo "listen = { mq = '$host:21414', https = '127.0.0.1:$port', metrics = '$host:21416' }" >>ferrymq.toml
export FERRYMQ_URL=http://$host:21414
start() { ferrymq serve --config ferrymq.toml >>out 2>>log & eventually 'ferrymq mqsc -e "PING QMGR"'; }
has() { "${@:2}" >shown; grep -qF -- "$1" shown || { head -c 2000 shown; false; }; }
long=hr.notification-email-requests-of-the-payroll-service
# Also waits until the store has raised its format, and so takes long names.
name_long_queue() { eventually "ferrymq mqsc -e \"ALTER QLOCAL('$long')\" && has $long ferrymq mqsc -e 'DISPLAY QLOCAL(*)'"; }
start
eventually "ferrymq mqsc -e \"DEFINE REDELIVERY('pay-in.*') MAXFAIL(1) DLQMODE(INDIVIDUAL) REPLACE\""
"#;

fn run(script: &str) {
    let data = repository("tests/fixtures/release-47023ef/names.tar.xz");
    let unpack = format!("tar xJf '{}'", data.display());
    shell::run(&Home::new(), &[&unpack, SETUP, script].concat());
}

#[test]
fn queues_of_the_last_release_answer_to_both_names() {
    run(r#"
        events=order_events.90025F8E59BEBED3
        adapted=hr.notification_email_requests_.1D5100EAFFC7695A
        has 'other-queue: GET' ferrymq auth explain app other-queue --group shop
        for name in order-events $events hr.pay-slips hr.pay_slips.86DAD6973F1FE339 $long $adapted; do
            has "$name: NONE" ferrymq auth explain app $name --group shop
            has 'old ' ferrymq browse $name
            has 'CURDEPTH(1)' ferrymq mqsc -e "DISPLAY QLOCAL('$name') CURDEPTH"
        done

        # The old alias, policy and dead-letter queue.
        has 'old 1' ferrymq get EVENTS --rollback
        has 'old 1' ferrymq browse DLQ.$events
        has 'old 0' ferrymq get DLQ.order-events
        ferrymq dlq retry DLQ.$events --all --yes

        # Until an operator names the long queue, any ending could be its own.
        ferrymq mqsc -e "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('staff') AUTHADD(GET)" \
            -e "SET AUTHREC PROFILE('**.secret') OBJTYPE(QUEUE) GROUP('staff') AUTHADD(NONE)"
        for name in $long $adapted; do
            has "$name: NONE" ferrymq auth explain app $name --group staff
        done

        ferrymq mqsc -e "ALTER QLOCAL('order-events') MAXDEPTH(77)"
        name_long_queue
        has "$long: GET" ferrymq auth explain app $long --group staff
        kill $! && wait
        start
        has 'MAXDEPTH(77)' ferrymq mqsc -e "DISPLAY QLOCAL('$events') MAXDEPTH"
        has 'old 1' ferrymq get order-events
        for name in order-events hr.pay-slips $long; do
            has "QUEUE($name)" ferrymq mqsc -e 'DISPLAY QLOCAL(*)'
        done

        # The adapted name lacks the end of the application's, and the definitions lack this dynamic queue.
        ferrymq mqsc -e "SET AUTHREC PROFILE('**-service') OBJTYPE(QUEUE) GROUP('hr') AUTHADD(PUT)"
        has "$adapted: PUT" ferrymq auth explain app $adapted --group hr
    "#);
}

#[test]
fn regression_every_interface_takes_and_shows_the_applications_name() {
    run(r#"
        echo 'a long password' | ferrymq auth user add root --role administrator
        web() { curl -sS --fail-with-body -b jar -c jar "http://127.0.0.1:$port$@"; }
        rest() { curl -sS --fail-with-body -u 'root:a long password' "http://127.0.0.1:$port/api/v1$@"; }
        web /console/sign-in -d 'user=root&password=a+long+password'
        name_long_queue
        for name in pay-in.eu-west pay-in.notification-email-requests-of-the-payroll-service; do
            ferrymq mqsc -e "DEFINE QLOCAL('$name') DEFPSIST(YES)"
            rest /queues/$name/messages -d '{"body": "poison"}'
            has poison ferrymq get $name --rollback
            has "\"$name\"" ferrymq dlq groups DLQ.$name -o json
            has "\"DLQ.$name\"" rest /queues/DLQ.$name
            eventually "curl -s http://$host:21416/metrics | grep -F 'queue=\"DLQ.$name\"'"
            for page in queues search; do
                eventually "web /console/$page?search=$name | grep -F DLQ.$name"
            done
            ferrymq dlq retry DLQ.$name --all --yes
            ferrymq put $name request --reply-to $name
            has poison ferrymq get $name
        done
    "#);
}

#[test]
fn regression_a_name_with_the_same_hash_does_not_remove_messages() {
    run(r#"
        first=orders.notification-email-queue.olgupdlbdvdayfibqkadsmiyjpdegpzomdgdekuentsbkmnrnevipdhtbczsdrlf
        second=orders.notification-email-queue.guiiyciqzxxvcarfdposjrzmigjkkmukfvxiornjrfvbzcxnwidiuiqcvburxykq
        name_long_queue
        ferrymq mqsc -e "DEFINE QLOCAL('$first')"
        ferrymq put $first kept
        for command in "CLEAR QLOCAL('$second')" "DELETE QLOCAL('$second') PURGE"; do
            if ferrymq mqsc -e "$command"; then false; fi
        done
        has kept ferrymq get $first
    "#);
}
