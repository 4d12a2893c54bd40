//! Which client certificates a listener accepts.

use ferrymq_tests::command_line::{assert_has, check, code};

use crate::tls::pki::{APPLICATION, AUTHORITY, EXPIRED};
use crate::tls::site::Site;

#[tokio::test]
async fn sec_p1_to_p9_sslpeer_and_match_peer_compare_attributes_and_not_printed_names() {
    let mut site = Site::prepare(1, false).await;
    site.start(1).await;
    let pattern = "CN=app,OU=Apps,OU=Pay,O=Bank";
    site.alter_channel(&format!("SSLPEER('{pattern}')")).await;
    for (subject, admitted) in [
        ("/O=Bank/OU=Apps/OU=Pay/CN=app", true),
        ("/C=DE/O=BANK/OU=Apps/OU=Pay/CN=APP", true),
        ("/CN=app,OU=Apps,OU=Pay,O=Bank", false),
        ("/O=Bank/OU=Apps/CN=app~\\+~OU=Pay", false),
        ("/O=Bank/OU=Apps/OU=Pay+CN=app", true),
        ("/O=Bank/OU=Apps+OU=Pay/CN=app", false),
        ("/O=Bank/OU=Pay/OU=Apps/CN=app", false),
        ("/O=Bank/OU=Pay/CN=app", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=app/CN=other", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=other/CN=app", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=app~", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=app\u{200b}", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=app\u{1b}[2J", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=\u{430}pp", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=\u{ff41}pp", false),
        ("/O=Bank/OU=Apps/OU=Pay/CN=*", false),
        ("/O=Bank/OU=Apps/OU=Pay", false),
        ("/", false),
    ] {
        site.pki.issue(
            "x",
            APPLICATION
                .named(subject)
                .with_extensions("subjectAltName=DNS:app"),
        );
        assert_eq!(site.admits("x", ""), admitted, "{subject}");
        let matched = site.run(&format!("cert match-peer --cert x.crt --peer {pattern}"));
        assert_eq!(code(&matched), i32::from(!admitted), "{subject}");
        assert!(!matched.stderr.contains(&0x1b));
    }
    assert!(!site.nodes.logged(1).contains('\u{1b}'));
    // PrintableString, TeletexString and BMPString.
    for mask in ["0x2", "0x4", "0x800"] {
        site.pki.write(
            "mask.cnf",
            format!("[req]\ndistinguished_name=dn\nstring_mask=MASK:{mask}\n[dn]\n"),
        );
        let key = &format!("{} -config mask.cnf", APPLICATION.key);
        site.pki.issue(
            "x",
            APPLICATION
                .named("/O=Bank/OU=Apps/OU=Pay/CN=app")
                .with_key(key),
        );
        assert!(site.admits("x", ""), "{mask}");
    }
    for bad in ["CN=a,CN=b", "XX=a", "CN=a\\", "CN=\"a"] {
        let alter = format!("ALTER CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLPEER('{bad}')");
        site.nodes.mqsc(1, 1, &alter).await.unwrap_err();
        check(&site.run(&format!("cert match-peer --peer {bad}")), 2);
    }
}

#[tokio::test]
async fn sec_p10_p12_k1_invalid_chains_and_old_protocols_are_refused() {
    let mut site = Site::prepare(1, false).await;
    site.start(1).await;
    let pki = &site.pki;
    let extensions = "basicConstraints=critical,CA:true,pathlen:0\nnameConstraints=critical,permitted;DNS:bank.test";
    pki.issue("issuing", AUTHORITY.with_extensions(extensions));
    pki.issue("deep", AUTHORITY.named("/CN=Deep").issued_by("issuing"));
    let named = |extensions| APPLICATION.issued_by("issuing").with_extensions(extensions);
    for (case, spec, admitted) in [
        ("P-256", APPLICATION, true),
        ("Ed25519", APPLICATION.with_key("ed25519"), true),
        ("RSA", APPLICATION.with_key("rsa:2048"), true),
        (
            "intermediate",
            named("subjectAltName=DNS:a.bank.test"),
            true,
        ),
        (
            "name constraint",
            named("subjectAltName=DNS:a.other.test"),
            false,
        ),
        ("path length", APPLICATION.issued_by("deep"), false),
        ("issued by a leaf", APPLICATION.issued_by("other"), false),
        ("self-signed", APPLICATION.issued_by(""), false),
        ("expired", APPLICATION.with_options(EXPIRED), false),
        (
            "not yet valid",
            APPLICATION.with_options("-startdate 20980101000000Z -enddate 20990101000000Z"),
            false,
        ),
        (
            "server only",
            APPLICATION.with_extensions("extendedKeyUsage=serverAuth"),
            false,
        ),
        ("CA as leaf", AUTHORITY.named(APPLICATION.subject), false),
        ("weak key", APPLICATION.with_key("rsa:1024"), false),
        ("weak hash", APPLICATION.with_options("-md sha1"), false),
    ] {
        pki.issue("x", spec);
        pki.concatenate("x.crt", &["x.crt", "deep.crt", "issuing.crt", "other.crt"]);
        for version in ["1.2", "1.3"] {
            assert_eq!(
                site.admits("x", &format!("--tls-max {version}")),
                admitted,
                "{case}, TLS {version}"
            );
        }
    }
    assert!(!site.admits("", ""));
    assert!(!site.admits("app", "--tlsv1.0 --tls-max 1.1"));
    assert!(!site.admits("app", "--tls-max 1.2 --ciphers ECDHE-ECDSA-AES128-SHA256"));

    pki.issue("x", named(APPLICATION.extensions));
    pki.concatenate("x.crt", &["x.crt", "issuing.crt"]);
    assert!(site.admits("x", ""));
    site.nodes.define(1, "SET CHLAUTH(APP.SVRCONN) TYPE(SSLPEERMAP) SSLPEER('CN=app') SSLCERTI('CN=Issuing') USERSRC(NOACCESS)").await;
    assert!(
        !site.admits("x", "") && site.admits("app", ""),
        "the same subject from another issuer"
    );
}

#[tokio::test]
async fn regression_the_newest_list_of_each_issuer_key_applies_in_any_order() {
    let mut site = Site::prepare(1, false).await;
    let pki = &site.pki;
    for root in ["first", "second"] {
        pki.issue(root, AUTHORITY.issued_by(""));
        for state in ["good", "revoked"] {
            pki.issue(&format!("{root}-{state}"), APPLICATION.issued_by(root));
        }
        pki.list(root, &format!("{root}-old.crl"), &[], "");
        pki.list(
            root,
            &format!("{root}-new.crl"),
            &[&format!("{root}-revoked")],
            "",
        );
    }
    pki.list("ca", "ca.crl", &[], "");
    pki.concatenate("trusted.crt", &["ca.crt", "first.crt", "second.crt"]);
    site.nodes.reconfigure(1, "ca.crt", "trusted.crt");
    site.nodes.configure(
        1,
        "tls",
        "crl = ['ca.crl', 'first-old.crl', 'second-new.crl', 'first-new.crl', 'second-old.crl']",
    );
    site.start(1).await;
    for root in ["first", "second"] {
        assert!(site.admits(&format!("{root}-good"), ""), "{root}");
        assert!(!site.admits(&format!("{root}-revoked"), ""), "{root}");
    }
    // Without their issuers' certificates, lists that have no key identifier are ambiguous.
    site.nodes.reconfigure(1, "trusted.crt", "ca.crt");
    assert_has(
        &check(&site.run("serve --check --config n1.toml"), 2).1,
        "cannot be told apart",
    );
}
