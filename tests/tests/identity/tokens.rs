//! JSON Web Tokens against a PEM key and a key set.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ferrymq_tests::cluster::Nodes;
use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::support::{Caller, cli, cli_error, eventually, file, run, start};

const CONFIG: &str = r#"jwt = { issuer = "idp", audience = "mq", keys = ["idp.pem"], jwks = "jwks.json", groups_claim = "groups", roles_claim = "/realm/roles" }"#;

/// Valid claims, except for `changes`; null removes a claim.
fn claims(changes: &Value) -> Value {
    let mut claims = json!({ "iss": "idp", "aud": ["x", "mq"], "sub": "shop", "exp": get_current_timestamp() + 3600, "groups": ["Sales"] });
    let fields = claims.as_object_mut().expect("an object");
    fields.extend(changes.as_object().expect("an object").clone());
    fields.retain(|_, value| !value.is_null());
    claims
}

fn bearer(key: &KeyPair, changes: &Value) -> String {
    let key = EncodingKey::from_ec_pem(key.serialize_pem().as_bytes()).expect("an EC key");
    format!(
        "Bearer {}",
        jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims(changes), &key)
            .expect("a token")
    )
}

fn key_set(key: &KeyPair) -> String {
    let (x, y) = key.public_key_raw()[1..].split_at(32);
    let signing = json!({ "kty": "EC", "crv": "P-256", "kid": "1", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y) });
    json!({ "keys": [{ "kty": "RSA", "use": "enc", "alg": "RSA-OAEP" }, signing] }).to_string()
}

#[tokio::test]
async fn tokens_are_verified_and_keys_rotate_without_a_restart() {
    let nodes = Nodes::prepare(1, false).await;
    let [pem, old, new] = [(); 3].map(|()| KeyPair::generate().unwrap());
    nodes.configure(1, "auth", CONFIG);
    std::fs::write(file(&nodes, "jwks.json"), key_set(&old)).unwrap();
    std::fs::write(file(&nodes, "idp.pem"), pem.serialize_pem()).unwrap();
    let error = cli_error(&nodes, "serve --check --config n1.toml");
    assert!(error.contains("idp.pem: this is a private key"), "{error}");
    std::fs::write(file(&nodes, "idp.pem"), pem.public_key_pem()).unwrap();
    let nodes = start(nodes, 1).await;
    run(&nodes, 1, "SET AUTHREC OBJTYPE(QMGR) GROUP('Sales') AUTHADD(CONNECT);SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('Sales') AUTHADD(PUT)").await;
    let caller = Caller::connect(&nodes, 1, None).await;
    let with = |key, changes: Value| caller.with_authorization(&bearer(key, &changes));

    let [by_pem, by_old, by_new] = [&pem, &old, &new].map(|key| with(key, json!({})));
    assert_eq!(
        [by_pem.put().await, by_old.put().await, by_new.put().await],
        [0, 0, 2035]
    );
    let now = get_current_timestamp();
    for (claim, wrong) in [
        ("exp", json!(now - 10)),
        ("iss", json!("x")),
        ("aud", json!("x")),
        ("sub", json!("")),
        ("groups", json!("x")),
    ] {
        for value in [wrong, Value::Null] {
            assert_eq!(
                with(&pem, json!({ claim: value })).put().await,
                2035,
                "{claim}: {value}"
            );
        }
    }
    assert_eq!(with(&pem, json!({ "nbf": now + 3600 })).put().await, 2035);
    let [header, body] = [json!({ "alg": "none" }), claims(&json!({}))]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    assert_eq!(
        caller
            .with_authorization(&format!("Bearer {header}.{body}."))
            .put()
            .await,
        2035
    );
    let auditor = with(
        &pem,
        json!({ "realm": { "roles": ["offline", "auditor"] } }),
    );
    assert_eq!(auditor.who_am_i().await.unwrap().roles, ["auditor"]);

    std::fs::write(file(&nodes, "jwks.json"), "{").unwrap();
    eventually("the damaged file is reported", async || {
        std::fs::read_to_string(nodes.log(1))
            .unwrap()
            .contains("FMQ9305E")
    })
    .await;
    assert_eq!(with(&old, json!({ "jti": "uncached" })).put().await, 0);
    std::fs::write(file(&nodes, "jwks.json"), key_set(&new)).unwrap();
    eventually("the old key is refused", async || {
        by_old.put().await == 2035
    })
    .await;
    assert_eq!(by_new.put().await, 0);

    cli(&nodes, "auth user add shop --no-password");
    cli(&nodes, "auth user disable shop");
    assert_eq!(by_new.put().await, 2035);
}
