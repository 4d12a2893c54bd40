//! JSON Web Tokens against a PEM key and a key set.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ferrymq_tests::amqp::{Library, StockClient};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::check;
use ferrymq_tests::wait::until;
use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::identity::support::{Caller, add_user, cli, cli_error, reason, run, start};
use crate::identity::web::Web;

const CONFIG: &str = r#"jwt = { issuer = "idp", audience = "mq", keys = ["idp.pem"], jwks = "jwks.json", groups_claim = "groups", roles_claim = "/realm/roles" }"#;

/// Valid claims, except for `changes`; null removes a claim.
fn claims(changes: &Value) -> Value {
    let mut claims = json!({ "iss": "idp", "aud": ["x", "mq"], "sub": "shop", "exp": get_current_timestamp() + 3600, "groups": ["Sales"] });
    let fields = claims.as_object_mut().expect("an object");
    fields.extend(changes.as_object().expect("an object").clone());
    fields.retain(|_, value| !value.is_null());
    claims
}

fn p256_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key")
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
    nodes.expect_logged(&["FMQ9305E"]);
    let [pem, old, new] = [(); 3].map(|()| p256_key());
    nodes.configure(1, "auth", CONFIG);
    std::fs::write(nodes.path("jwks.json"), key_set(&old)).unwrap();
    std::fs::write(nodes.path("idp.pem"), pem.serialize_pem()).unwrap();
    let error = cli_error(&nodes, "serve --check --config n1.toml");
    assert!(error.contains("idp.pem: this is a private key"), "{error}");
    std::fs::write(nodes.path("idp.pem"), pem.public_key_pem()).unwrap();
    nodes.listen_amqp(1);
    let nodes = start(nodes).await;
    run(&nodes, 1, "SET AUTHREC OBJTYPE(QMGR) GROUP('Sales') AUTHADD(CONNECT);SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('Sales') AUTHADD(PUT)").await;
    let caller = Caller::connect(&nodes, 1, None).await;
    let with = |key, changes: Value| caller.with_authorization(&bearer(key, &changes));

    let [by_pem, by_old, by_new] = [&pem, &old, &new].map(|key| with(key, json!({})));
    assert_eq!(
        [by_pem.put().await, by_old.put().await, by_new.put().await],
        [0, 0, 2035]
    );
    if let Some(rhea) = StockClient::find(Library::Rhea) {
        run(&nodes, 1, crate::identity::amqp::CHANNEL).await;
        let by_xoauth2 = |key| {
            let token = bearer(key, &json!({})).replace("Bearer ", "");
            let options = json!({"username": "ignored", "token": token});
            rhea.attempt(
                &crate::identity::amqp::endpoint(&nodes, "anonymous"),
                &options,
                "send Q",
            )
        };
        by_xoauth2(&old).unwrap();
        assert!(
            by_xoauth2(&new)
                .unwrap_err()
                .contains("amqp:unauthorized-access: Failed to authenticate")
        );
    }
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

    std::fs::write(nodes.path("jwks.json"), "{").unwrap();
    until("the damaged file is reported", async || {
        nodes.logged(1).contains("FMQ9305E")
    })
    .await;
    assert_eq!(with(&old, json!({ "jti": "uncached" })).put().await, 0);
    std::fs::write(nodes.path("jwks.json"), key_set(&new)).unwrap();
    until("the old key is refused", async || {
        by_old.put().await == 2035
    })
    .await;
    assert_eq!(by_new.put().await, 0);

    cli(&nodes, "auth user add shop --no-password");
    cli(&nodes, "auth user disable shop");
    assert_eq!(by_new.put().await, 2035);
}

#[tokio::test]
async fn regression_every_token_user_can_be_authorised_and_locked_out_but_takes_over_no_account() {
    let nodes = Nodes::prepare(1, false).await;
    let key = p256_key();
    nodes.configure(1, "auth", CONFIG);
    std::fs::write(nodes.path("jwks.json"), key_set(&key)).unwrap();
    std::fs::write(nodes.path("idp.pem"), key.public_key_pem()).unwrap();
    let web = Web::start(nodes).await;
    let nodes = &web.nodes;
    let caller = Caller::connect(nodes, 1, None).await;
    let token = |name: &str| bearer(&key, &json!({ "sub": name }));

    add_user(nodes, "alice --role administrator");
    let alice = caller.with_authorization(&token("alice"));
    assert_eq!(alice.who_am_i().await.unwrap().roles, [""; 0]);
    cli(nodes, "auth user disable alice");
    assert_eq!(reason(alice.who_am_i().await), 2035);
    assert_eq!(
        reason(caller.with_authorization(&token("local")).who_am_i().await),
        2035
    );

    let long = format!("spiffe://example.org/{}", "x".repeat(1000));
    for name in [
        "system:serviceaccount:pay:settle",
        "auth0|5f7c",
        "o'neil_example.com#EXT#@tenant",
        "Zo\u{eb} Smith, Jr.",
        &long,
    ] {
        let user = |arguments: &[&str]| {
            check(
                &nodes.run(1, &[&["auth", "user"], arguments, &[name]].concat()),
                0,
            )
        };
        let header = format!("authorization: {}", token(name));
        let rest = || {
            web.call(
                "/api/v1/queues/Q/messages",
                &["-H", &header, "-d", r#"{"body":"x"}"#],
            )
            .0
        };
        let caller = caller.with_authorization(&token(name));
        let principal = format!("PRINCIPAL('{}')", name.replace('\'', "''"));
        run(nodes, 1, &format!("SET AUTHREC OBJTYPE(QMGR) {principal} AUTHADD(CONNECT);SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) {principal} AUTHADD(PUT)")).await;
        assert_eq!((caller.put().await, rest()), (0, 201), "{name}");
        user(&["add", "--no-password", "--role", "auditor"]);
        assert_eq!(caller.who_am_i().await.unwrap().roles, ["auditor"]);
        let (audited, _) = check(&nodes.run(1, &["log", "audit", "--by", name]), 0);
        assert!(audited.contains("sign-in"), "{name}: {audited}");
        user(&["disable"]);
        assert_eq!((caller.put().await, rest()), (2035, 401), "{name}");
    }
}

const RSA_1024: &str = "-----BEGIN PUBLIC KEY-----
MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQC0iuLUXpysLDh6JeXgzZAAIJoh
TxQYFJICAJpqe0QtEDBjrpuQ0hH16afGjNHhgxGY9MDrK4/M92xnLjeU3uEGiPxw
suLfn7MjfvgAw4iaJ5uzabuSeN05i+AeTLYHzjeZOj2xqx5tjzYEysSftE9DZnMf
IKlqRmnbYxl7/prRSwIDAQAB
-----END PUBLIC KEY-----
";
const RSA_2048: &str = "-----BEGIN PUBLIC KEY-----
MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEApNiepyHWmN6uVQZoxgH8
QPQHJ2EPVJtZQuurTgTkjIJVpJGKVAD2v2SGvbPcGziWNgf6XeFMU1kmqe0va2Bx
R4Dat2Gx+76D9y7eArESmHQfmMvSGd+ukPHIHlcY+yDXRBLt9ihvuZTrXkh1SriA
j5E6y3hOVcwbDBXuniEfmtRLR8wzLKGHa/bve2zMODKeLUxaarEZhpvCaQgjrq8S
x5uCg1Nzgguos7t75Fbur53pgpFhFeWGpcyJELPijhXflt7GwH1UNYUVrT9HT8kE
tPGucnhL/Bc+O2miohg92kdxjTJOB6co87n40B0J+hbVliF19X4g+z3thITEuz4+
fwIDAQAB
-----END PUBLIC KEY-----
";

#[tokio::test]
async fn regression_weak_keys_and_keys_for_other_uses_are_skipped() {
    let nodes = Nodes::prepare(1, false).await;
    nodes.expect_logged(&["FMQ9305E", "FMQ9306W"]);
    nodes.configure(1, "auth", CONFIG);
    let oct = |kid: &str, secret: &[u8], operation: &str| json!({ "kty": "oct", "kid": kid, "k": URL_SAFE_NO_PAD.encode(secret), "key_ops": [operation] });
    let rsa = json!({ "kty": "RSA", "kid": "rsa", "e": "AQAB", "n": URL_SAFE_NO_PAD.encode([[0; 128], [255; 128]].concat()) });
    let mut keys = vec![
        oct("short", &[1; 31], "verify"),
        oct("encrypt", &[2; 32], "encrypt"),
        rsa,
    ];
    let write = |keys: &[Value], pem: &str| {
        std::fs::write(nodes.path("jwks.json"), json!({ "keys": keys }).to_string()).unwrap();
        std::fs::write(nodes.path("idp.pem"), pem).unwrap();
    };
    write(&keys, RSA_1024);
    let error = cli_error(&nodes, "serve --check --config n1.toml");
    assert!(error.contains("no usable signature key"), "{error}");
    write(&keys, RSA_2048);
    cli(&nodes, "serve --check --config n1.toml");

    keys.push(oct("good", &[3; 32], "verify"));
    write(&keys, RSA_1024);
    let nodes = start(nodes).await;
    let log = nodes.logged(1);
    for skipped in ["short", "encrypt", "rsa", "idp.pem: it has 1024 bits"] {
        let is_logged = log
            .lines()
            .any(|line| line.contains("FMQ9306W") && line.contains(skipped));
        assert!(is_logged, "{skipped}: {log}");
    }
    let caller = Caller::connect(&nodes, 1, None).await;
    for (secret, algorithm, expected) in [
        (&[1; 31][..], Algorithm::HS256, 2035),
        (&[2; 32], Algorithm::HS256, 2035),
        (&[3; 32], Algorithm::HS512, 2035),
        (&[3; 32], Algorithm::HS256, 0),
    ] {
        let key = EncodingKey::from_secret(secret).unwrap();
        let token =
            jsonwebtoken::encode(&Header::new(algorithm), &claims(&json!({})), &key).unwrap();
        let caller = caller.with_authorization(&format!("Bearer {token}"));
        assert_eq!(caller.put().await, expected, "{secret:?} {algorithm:?}");
    }
}

#[tokio::test]
async fn an_ed25519_key_needs_alg_eddsa_and_a_certificate_binding_is_ignored() {
    let nodes = Nodes::prepare(1, false).await;
    let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    nodes.configure(1, "auth", &CONFIG.replace(r#"jwks = "jwks.json", "#, ""));
    std::fs::write(nodes.path("idp.pem"), pair.public_key_pem()).unwrap();
    let nodes = start(nodes).await;
    run(&nodes, 1, "SET AUTHREC OBJTYPE(QMGR) GROUP('Sales') AUTHADD(CONNECT);SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('Sales') AUTHADD(PUT)").await;
    let caller = Caller::connect(&nodes, 1, None).await;
    let key = EncodingKey::from_ed_pem(pair.serialize_pem().as_bytes()).unwrap();
    let bound = json!({ "cnf": { "x5t#S256": URL_SAFE_NO_PAD.encode([7; 32]) } });
    for (algorithm, expected) in [("EdDSA", 0), ("Ed25519", 2035)] {
        let parts = [json!({ "alg": algorithm }), claims(&bound)];
        let text = parts
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = jsonwebtoken::crypto::sign(text.as_bytes(), &key, Algorithm::EdDSA);
        let token = format!("Bearer {text}.{}", signature.unwrap());
        assert_eq!(caller.with_authorization(&token).put().await, expected);
    }
    nodes.wait_logged(1, "alg must be EdDSA").await;
}
