//! Everything that a confirmation creates in Docker. Dropping the project removes it.
//!
//! The networks, the empty image and the relay last for all runs. Each run has new containers,
//! volumes and copies of the bind mounts. All are found by a label with the project's random name,
//! so nothing else is ever touched.

use std::fs::{self, Permissions};
use std::io::{self, BufReader, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use protosim_cluster::config::Container;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::NodeIndex;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::api::{Api, addresses, docker, items, text, with_label};
use crate::binds::{Binds, system_directories};
use crate::compose_file::{ComposeFile, networks};
use crate::frame::Frame;
use crate::helper::{self, read_frame, write_frame};
use crate::live::Shared;
use crate::{Machines, Result, interrupt};

/// The label of the objects that Compose does not create. Its value is the project's name.
const LABEL: &str = "protosim";

const COMPOSE_FILE: &str = "compose.json";

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often a removal is tried. Docker may still be starting or stopping a container.
const REMOVAL_ATTEMPTS: u32 = 20;

pub(crate) struct Project<'a> {
    pub(crate) api: Api,
    pub(crate) name: String,
    pub(crate) machines: &'a Machines,
    pub(crate) live: Shared,
    pub(crate) binds: Binds,
    /// Where the requests to `PROTOSIM_URL` arrive, if the suite makes any.
    pub(crate) fault_requests: Option<UnixListener>,
    /// The connection for requests to the relay.
    relay: Option<UnixStream>,
    /// Only the user can enter this directory, because it has secrets and the relay's socket.
    pub(crate) scratch: TempDir,
}

impl<'a> Project<'a> {
    /// `visible` has the directories of the host that a suite without an image needs.
    pub(crate) fn create(api: Api, machines: &'a Machines, visible: &[String]) -> Result<Self> {
        let scratch = tempfile::Builder::new()
            .prefix("protosim-")
            .rand_bytes(10)
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let name = scratch.path().file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let mut images = Vec::new();
        for machine in machines {
            images.push(match &machine.container {
                Some(container) => find_image(&api, container)?,
                None => name.clone(),
            });
        }

        let binds = Binds::new(machines, scratch.path().join(helper::COPIES));
        binds.check_size()?;
        if machines.iter().any(|machine| machine.container.is_none()) {
            binds.check_sockets(visible)?;
        }
        let executable = &std::env::current_exe()?;
        let owner = scratch.path().metadata()?;
        let user = format!("{}:{}", owner.uid(), owner.gid());
        let file = ComposeFile {
            name: &name,
            machines,
            images: &images,
            binds: &binds,
            reports: scratch.path(),
            executable,
            user,
            visible,
        };
        fs::write(scratch.path().join(COMPOSE_FILE), file.text())?;

        let mut project = Self {
            api,
            name,
            machines,
            live: Shared::new(),
            binds,
            fault_requests: None,
            relay: None,
            scratch,
        };
        project.import_empty_image()?;
        let bridges = networks(machines).into_iter().map(|name| project.create_network(name));
        let bridges: Vec<_> = bridges.collect::<Result<_>>()?;
        project.start_relay(&bridges)?;
        Ok(project)
    }

    fn import_empty_image(&self) -> Result<()> {
        let mut archive = tar::Builder::new(Vec::new());
        for path in ["/data", "/home/user", "/run", "/tmp", "/var/tmp", helper::ORIGINALS] {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(tar::EntryType::Directory);
            header.set_mode(0o1777);
            header.set_size(0);
            archive.append_data(&mut header, &path[1..], io::empty())?;
        }
        let path = format!("/images/create?fromSrc=-&repo={}", self.name);
        self.api.call("POST", &path, &archive.into_inner()?).map(drop)
    }

    /// Returns the name of its bridge.
    fn create_network(&self, name: &str) -> Result<String> {
        let settings = json!({
            "Name": format!("{}-{name}", self.name),
            "Labels": {LABEL: self.name},
            "Driver": "bridge",
            "Internal": true,
            "EnableIPv6": false,
            "Options": {
                // Packets arrive only if our switch forwards them.
                "com.docker.network.bridge.enable_icc": "false",
                // Even an internal network could reach the host at the bridge's address.
                "com.docker.network.bridge.inhibit_ipv4": "true",
            },
        });
        Ok(format!("br-{:.12}", self.api.create("/networks/create", &settings)?))
    }

    fn relay_name(&self) -> String {
        format!("{}-relay", self.name)
    }

    /// The settings of a container that runs this executable in a `role`.
    fn helper(&self, role: &str, network: &str, mut mounts: Vec<Value>) -> Result<Value> {
        mounts.push(
            json!({"Type": "bind", "Source": self.scratch.path(), "Target": helper::SCRATCH}),
        );
        mounts.push(read_only(&std::env::current_exe()?, helper::EXECUTABLE));
        mounts.extend(system_directories().map(|path| read_only(path.as_ref(), path)));
        Ok(json!({
            "Image": self.name,
            "Labels": {LABEL: self.name},
            "Entrypoint": [helper::EXECUTABLE, helper::COMMAND, role],
            "Tty": true,
            "HostConfig": {"NetworkMode": network, "Mounts": mounts},
        }))
    }

    /// Starts the container behind `PROTOSIM_URL`.
    pub(crate) fn accept_fault_requests(&mut self) -> Result<()> {
        let listener = UnixListener::bind(self.scratch.path().join(helper::CONTROL_SOCKET))?;
        listener.set_nonblocking(true)?;
        self.fault_requests = Some(listener);

        let networks = networks(self.machines).into_iter();
        let networks: Vec<_> = networks.map(|name| format!("{}-{name}", self.name)).collect();
        let mut settings = self.helper("control", &networks[0], Vec::new())?;
        for network in networks {
            settings["NetworkingConfig"]["EndpointsConfig"][network] =
                json!({"Aliases": ["protosim"]});
        }
        let id = self
            .api
            .create(&format!("/containers/create?name={}-control", self.name), &settings)?;
        self.api.control(&id, "start")?;
        self.live.lock().control = addresses(&self.api.inspect(&id)?);
        Ok(())
    }

    fn start_relay(&mut self, bridges: &[String]) -> Result<()> {
        let mut mounts = Vec::new();
        for (index, original) in self.binds.originals.iter().enumerate() {
            if original.exists() {
                mounts.push(read_only(original, &format!("{}/{index}", helper::ORIGINALS)));
            }
        }
        // The bridges belong to the host's network. The default capabilities suffice.
        let mut settings = self.helper("relay", "host", mounts)?;
        settings["Cmd"] = json!(bridges);

        let listener = UnixListener::bind(self.scratch.path().join(helper::SOCKET))?;
        listener.set_nonblocking(true)?;
        self.api.create(&format!("/containers/create?name={}", self.relay_name()), &settings)?;
        self.api.control(&self.relay_name(), "start")?;
        for network in 0..bridges.len() {
            let stream = self.accept(&listener)?;
            let live = self.live.clone();
            live.lock().bridges.push(stream.try_clone()?);
            thread::spawn(move || {
                let mut stream = BufReader::new(stream);
                while let Ok(bytes) = read_frame(&mut stream) {
                    if let Some(frame) = Frame::parse(network, bytes) {
                        live.lock().receive(frame);
                    }
                }
            });
        }
        self.relay = Some(self.accept(&listener)?);
        Ok(())
    }

    fn accept(&self, listener: &UnixListener) -> Result<UnixStream> {
        loop {
            if let Ok((stream, _)) = listener.accept() {
                return Ok(stream);
            }
            interrupt::check()?;
            self.check_relay()?;
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Without the relay, no packet arrives, and any failure would be our own.
    pub(crate) fn check_relay(&self) -> Result<()> {
        if self.api.inspect(&self.relay_name())?["State"]["Running"] == true {
            return Ok(());
        }
        let mut log = String::new();
        let path = format!("/containers/{}/logs?stdout=1", self.relay_name());
        self.api.open("GET", &path, &[])?.read_to_string(&mut log)?;
        Err(Diagnostic::new(format!(
            "the container that relays packets has exited: {}",
            log.trim()
        ))
        .hint("the Docker daemon must run on this computer, and not in a virtual machine"))
    }

    /// Replaces the copies of the bind mounts by fresh ones, and empties the reports of suites.
    pub(crate) fn reset_files(&self) -> Result<()> {
        for suite in self.machines.iter().filter(|machine| machine.is_client()) {
            let reports = fs::File::create(self.scratch.path().join(&suite.name))?;
            reports.set_permissions(Permissions::from_mode(0o666))?;
        }

        let relay = self.relay.as_ref().expect("the project is complete");
        write_frame(relay, &[])?;
        relay.set_read_timeout(Some(POLL_INTERVAL))?;
        let error = loop {
            match read_frame(relay) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => interrupt::check()?,
                result => break result?,
            }
        };
        if error.is_empty() {
            return Ok(());
        }
        let message =
            format!("cannot copy the bind mounts: {}", String::from_utf8_lossy(&error).trim());
        Err(Diagnostic::new(message).hint("set TMPDIR to a large directory outside of them"))
    }

    /// Copies secrets, configs and other first files into a new container. Compose would do that
    /// only for the containers that it starts itself.
    pub(crate) fn install_files(&self, node: NodeIndex) -> Result<()> {
        let machine = &self.machines[node.index()];
        if machine.files.is_empty() {
            return Ok(());
        }
        let mut archive = tar::Builder::new(Vec::new());
        for (path, contents) in &machine.files {
            let wanted = machine.ownerships.iter().find(|(other, _)| other == path);
            let wanted = wanted.map(|(_, ownership)| *ownership).unwrap_or_default();
            let usual_mode = if contents.starts_with("#!") { 0o755 } else { 0o644 };
            let mut header = tar::Header::new_gnu();
            header.set_uid(wanted.user.into());
            header.set_gid(wanted.group.into());
            header.set_mode(wanted.mode.unwrap_or(usual_mode));
            header.set_size(contents.len() as u64);
            archive.append_data(&mut header, path.trim_start_matches('/'), contents.as_bytes())?;
        }
        let path = format!("/containers/{}/archive?path=/", self.container(node));
        let result = self.api.call("PUT", &path, &archive.into_inner()?);
        result
            .map(drop)
            .map_err(|error| error.within(format!("cannot add files to {}", machine.name)))
    }

    pub(crate) fn compose_label(&self) -> String {
        format!("com.docker.compose.project={}", self.name)
    }

    pub(crate) fn container(&self, node: NodeIndex) -> String {
        format!("{}-{}-1", self.name, self.machines[node.index()].name)
    }

    /// `docker compose` for this project.
    pub(crate) fn compose(&self) -> Command {
        let mut command = docker();
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("COMPOSE_") {
                command.env_remove(name);
            }
        }
        command.current_dir(&self.scratch);
        command.args(["compose", "--progress=quiet", "-p", &self.name, "-f", COMPOSE_FILE]);
        command
    }

    /// Removes the containers and the volumes of a run.
    pub(crate) fn clear(&self) -> Result<()> {
        let filter = with_label(&self.compose_label());
        let remove = || {
            let containers = self.remove_containers(&filter);
            let volumes = self.api.get(&format!("/volumes?{filter}"))?;
            let volumes = self.delete_all("volumes", &volumes["Volumes"]);
            containers.and(volumes)
        };
        for _ in 1..REMOVAL_ATTEMPTS {
            if remove().is_ok() {
                return Ok(());
            }
            thread::sleep(POLL_INTERVAL);
        }
        remove()
    }

    /// An object that cannot be deleted does not keep the others alive.
    fn delete_all(&self, kind: &str, list: &Value) -> Result<()> {
        let mut result = Ok(());
        for object in items(list) {
            let id = text(object.get("Id").unwrap_or_else(|| &object["Name"]));
            let deletion = self.api.delete(&format!("/{kind}/{id}?force=1&v=1"));
            result = result.and(deletion);
        }
        result
    }

    fn remove_containers(&self, filter: &str) -> Result<()> {
        self.delete_all("containers", &self.api.get(&format!("/containers/json?all=1&{filter}"))?)
    }

    fn remove(&mut self) -> Result<()> {
        let run = self.clear();
        // When its connection closes, the relay deletes the copies, which may belong to root.
        if self.relay.take().is_some() {
            self.api.control(&self.relay_name(), "wait").ok();
        }
        let filter = with_label(&format!("{LABEL}={}", self.name));
        let helpers = self.remove_containers(&filter);
        let networks = self.delete_all("networks", &self.api.get(&format!("/networks?{filter}"))?);
        let image = self.api.delete(&format!("/images/{}", self.name));
        run.and(helpers).and(networks).and(image)
    }
}

impl Drop for Project<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            let name = &self.name;
            let hint =
                format!("run `docker compose -p {name} down -v`, and remove the rest by name");
            writeln!(io::stderr(), "warning: parts of {name} remain: {error}\nhint: {hint}").ok();
        }
    }
}

fn read_only(source: &Path, target: &str) -> Value {
    json!({"Type": "bind", "Source": source, "Target": target, "ReadOnly": true})
}

/// Docker's ID of the image that was simulated.
fn find_image(api: &Api, container: &Container) -> Result<String> {
    let name = &container.service.image;
    // With the containerd store, an ID is not the digest of the configuration.
    for candidate in [&container.unpacked.id, name] {
        if let Ok(image) = api.get(&format!("/images/{candidate}/json"))
            && image["RootFS"]["Layers"] == json!(container.unpacked.layers)
        {
            return Ok(text(&image["Id"]).to_owned());
        }
    }
    Err(Diagnostic::new(format!(
        "Docker does not have the simulated version of the image `{name}`"
    ))
    .hint("use `docker pull` or `docker load`: --docker fetches nothing itself"))
}
