//! Redis, ActiveMQ and NATS. Each syncs a message before it confirms it.

use std::path::Path;

use ferrymq_launcher::free_port;

use super::site::{spawn, start, wait_for_listener};
use super::{Site, Started};
use crate::Result;
use crate::clients::{ActiveMq, Nats, Redis};
use crate::plan::Name;

pub(super) fn redis(site: &Site) -> Result<Started> {
    let program = site.installation(Name::Redis).join("bin/redis-server");
    let (launcher, port) = (site.launcher(Name::Redis, &program)?, free_port()?);
    let config = format!(
        "bind 127.0.0.1\nport {port}\nsave \"\"\nappendonly yes\nappendfsync always\nauto-aof-rewrite-percentage 0\n"
    );
    launcher.write("redis.conf", &config)?;
    let process = start(&launcher, &mut launcher.command(["redis.conf"]), port)?;
    Ok((Box::new(Redis { port }), vec![process]))
}

pub(super) fn activemq(site: &Site) -> Result<Started> {
    let home = site.installation(Name::ActiveMq).join("usr/share/activemq");
    let launcher = site.launcher(Name::ActiveMq, Path::new("java"))?;
    let port = free_port()?;
    let config = include_str!("activemq.xml").replace("@PORT@", &port.to_string());
    launcher.write("activemq.xml", &config)?;
    let mut command = launcher.command([
        "-Xms1g",
        "-Xmx2g",
        "-XX:+UseG1GC",
        "-Djava.net.preferIPv4Stack=true",
        "-Dorg.apache.activemq.UseDedicatedTaskRunner=false",
        "-Dactivemq.base=.",
        &format!("-Dactivemq.home={}", home.display()),
        "-jar",
    ]);
    command.arg(home.join("bin/activemq.jar"));
    command.args(["start", "xbean:file:activemq.xml"]);
    let process = start(&launcher, &mut command, port)?;
    Ok((Box::new(ActiveMq { port }), vec![process]))
}

pub(super) fn nats(site: &Site, servers: usize) -> Result<Started> {
    let program = site.installation(Name::Nats).join("bin/nats-server");
    let launcher = site.launcher(Name::Nats, &program)?;
    let free_ports = || {
        (0..servers)
            .map(|_| free_port())
            .collect::<std::result::Result<Vec<_>, _>>()
    };
    let (ports, cluster_ports) = (free_ports()?, free_ports()?);
    let routes = cluster_ports
        .iter()
        .map(|port| format!("nats://127.0.0.1:{port}"));
    let (routes, mut processes) = (Vec::from_iter(routes).join(", "), Vec::new());
    for (port, cluster_port) in ports.iter().zip(cluster_ports) {
        let cluster = format!(
            "cluster {{ name: compare, listen: 127.0.0.1:{cluster_port}, routes: [{routes}] }}"
        );
        let config = format!(
            "listen: 127.0.0.1:{port}\nserver_name: n{port}\nmax_pending: 256MB\nping_interval: \"1h\"\n\
             jetstream {{ store_dir: \"n{port}\", sync_interval: always }}\n{}\n",
            if servers > 1 { &cluster } else { "" }
        );
        let file = format!("n{port}.conf");
        launcher.write(&file, &config)?;
        processes.push(spawn(&launcher, &mut launcher.command(["-c", &file]))?);
    }
    for (process, port) in processes.iter_mut().zip(&ports) {
        wait_for_listener(&launcher, process, *port)?;
    }
    Ok((Box::new(Nats { ports }), processes))
}
