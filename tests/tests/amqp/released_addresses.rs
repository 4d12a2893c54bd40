//! Release 0.2.0 created queues and subscriptions at addresses that are now refused.

use ferrymq_tests::amqp::{Library, StockClient};
use ferrymq_tests::command_line::Home;

use crate::operating::shell::{self, repository};

const SCRIPT: &str = r#"
echo "listen = { mq = '$host:21414', amqp = '$host:21415' }" >>ferrymq.toml
export FERRYMQ_URL=http://$host:21414
ferrymq serve --config ferrymq.toml >out 2>log &
eventually 'grep FMQ9440I log && ferrymq mqsc -e "PING QMGR"'
"$python" -B - <<END
import pytest
from proton import Message
from proton.reactor import Container, DurableSubscription
from proton.utils import BlockingConnection, LinkDetached

container = Container()
container.container_id = "old"
connection = BlockingConnection("amqp://$host:21415", container=container, timeout=120)
with pytest.raises(LinkDetached, match="composite"):
    connection.create_sender("A,C")
with pytest.raises(LinkDetached, match="OTHER/#"):
    connection.create_receiver("topic://OTHER.>", name="prices", options=DurableSubscription())
queue = connection.create_receiver("A,B")
topic = connection.create_receiver("topic://PRICE.>", name="prices", options=DurableSubscription())
sender = connection.create_sender(None)
for address, receiver in [("A,B", queue), ("topic://PRICE.>", topic)]:
    sender.send(Message(address=address, body="new"))
    assert [receiver.receive().body, receiver.receive().body] == ["old", "new"]
connection.close()
END
eventually '[ $(grep -c FMQ9447W log) = 2 ]'
"#;

#[test]
fn existing_destinations_at_special_addresses_work_with_a_warning() {
    if StockClient::find(Library::Proton).is_none() {
        return;
    }
    let [python, clients] = ["FERRYMQ_PYTHON", "FERRYMQ_AMQP_CLIENTS"]
        .map(|name| std::env::var(name).expect("set for Proton"));
    let data = repository("tests/fixtures/release-47023ef/addresses.tar.xz");
    let setup = format!(
        "tar xJf '{}'; export python='{python}' PYTHONPATH='{clients}/proton'",
        data.display()
    );
    shell::run(&Home::new(), &(setup + SCRIPT));
}
