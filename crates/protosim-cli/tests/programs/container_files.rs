//! The files of containers are those that Docker shows: their metadata, their mounts, and the date.

use crate::support::{Project, exit};

const IMAGE_ONLY: &str = "machines.box.image = 'oci:image'";

/// A Compose project whose image has these further programs.
fn compose(programs: &str, services: &str) -> Project {
    let project = Project::compose(services, "");
    project.build_image(&format!("programs sh cat {programs}; layer; commit"));
    project
}

#[test]
fn image_keeps_its_times_hard_links_fifos_and_names() {
    let project = Project::new("metadata", IMAGE_ONLY);
    project.build_image(
        r#"programs sh stat cat mv; cd files; mkdir real; echo kept >real/file; ln -s /real link
        touch pipe; cd ..; layer
        cd files; mkdir link odd; touch link/.wh..wh..opq; mkfifo pipe; echo old >one; ln one two
        echo a >"odd/$(printf '\376')"; echo b >"odd/$(printf '\377')"
        echo 'echo $(cat real/file odd/*); stat -c "%F %Y" pipe odd one; stat -c "%h names" one
            test one -ef two && echo new >one; cat two; mv -v real moved' >main
        cd ..; layer --mtime=@1234567
        commit '"Cmd": ["sh", "-e", "/main"]'"#,
    );
    project.run_calm_with_logs().has_in_order(&[
        "kept a b\n",
        "fifo 1234567\n",
        "directory 1234567\n",
        "regular file 1234567\n",
        "2 names\n",
        // Overlayfs separates a name when it is written, and cannot rename a lower directory.
        "box old\n",
        "copied 'real/file'",
    ]);
}

#[test]
fn file_capability_is_granted_unless_the_container_drops_it() {
    let services = "
  allowed: {<<: *sh, user: '7', command: [': >/dev/shm/a; chown -v 5 /dev/shm/a']}
  dropped: {<<: *sh, user: '7', cap_drop: [ALL], command: ['chown --version || true']}";
    let project = Project::compose(services, "");
    // `cap_chown+ep`. The options of tar cannot contain its null bytes.
    project.build_image(
        r#"programs sh chown; mv files/bin/chown .; layer; mkdir files/bin; mv chown files/bin
        tar() {
            command tar "$@" && sed -i 's/@\{20\}/\x01\x00\x00\x02\x01'"$zeros/" layer
        }
        zeros=$(printf '\\x00%.0s' $(seq 15))
        layer --format=pax --pax-option=SCHILY.xattr.security.capability:=@@@@@@@@@@@@@@@@@@@@
        commit"#,
    );
    project
        .run_calm_with_logs()
        .has(exit::OK, &["changed ownership", "chown: Operation not permitted"]);
}

#[test]
fn binds_and_configs_have_their_owners_and_modes() {
    let services = "
  app:
    <<: *sh
    command: ['stat -c \"%n %u %a\" /host/key /plain /script']
    volumes: ['./host:/host:ro']
    configs: [plain, {source: plain, target: /script, mode: 0750, uid: '99'}]
configs: {plain: {content: text}}";
    let project = compose("stat", services);
    let key = project.shell("mkdir host; umask 77; : >host/key; stat -c '%n %u %a' host/key").text;
    project.run_calm_with_logs().has_in_order(&[&key, "/plain 0 444\n", "/script 99 750\n"]);
}

#[test]
fn overlapping_mounts_show_the_same_files() {
    let services = "
  app:
    <<: *sh
    command: ['echo one >/a/file; echo two >/host/file; read a </b/file; read b </file; echo $a $b']
    volumes: ['data:/a', 'data:/b', './host:/host', './host/file:/file:ro']
volumes: {data: }";
    let project = Project::compose(services, "");
    project.write("host/file", "old\n");
    project.run_calm_with_logs().has(exit::OK, &["app one two\n"]);
}

#[test]
fn tmpfs_has_its_options_and_mounts_are_listed() {
    let services = "
  app:
    <<: *sh
    command: ['set +e; stat -c \"%u %a\" /t; fallocate -l 65M /dev/shm/a; fallocate -l 2M /t/a;
      fallocate -l 1M /t/a && : >/t/a && cp /bin/cat /t; /t/cat; cp /t/cat /x; /x/cat /proc/mounts']
    tmpfs: ['/t:size=1m,mode=750,uid=9', '/x:exec']
    volumes: [/data]";
    compose("stat cp fallocate", services).run_calm_with_logs().has_in_order(&[
        "9 750\n",
        "No space left",
        "No space left",
        "/t/cat: Permission denied",
        " /data ext4 rw",
        "tmpfs /t tmpfs rw,nosuid,nodev,noexec,noatime,size=1024k",
    ]);
}

/// The reply is larger than all buffers, and needs the end of the request.
#[test]
fn socket_on_a_shared_volume_connects_containers_despite_faults() {
    let services = "
  client: {<<: *sh, user: '7', command: [exec /sockets], volumes: ['run:/run']}
  server: {<<: *sh, command: [exec /sockets serve], volumes: ['run:/run']}
volumes: {run: }";
    let project = Project::compose(services, "");
    project.write("sockets.c", include_str!("sockets.c"));
    project.build_image("programs sh; cc -o files/sockets sockets.c; layer; commit");
    let steps = r#"{"at": "0s", "do": {"isolate": {"node": "server"}}, "for": "9s"},
        {"at": "2s", "do": {"kill": {"node": "server"}}, "for": "2s"},
        {"at": "6s", "do": {"power-loss": {"node": "server"}}, "for": "1ms"},
        {"at": "8s", "do": {"power-loss": {"node": "client"}}, "for": "1ms"},
        {"at": "9900ms", "do": {"heal": {}}}"#;
    let [asked, answered] = ["user 7 says hello\n", "1000000 bytes\n"];
    project.run_steps(steps, "--logs -").has_in_order(&[
        asked,
        answered,
        "Connection refused",
        "server starting",
        answered,
        "server starting",
        answered,
        "client starting",
        answered,
    ]);
}

#[test]
fn stored_failure_keeps_the_date_of_its_boot() {
    let config = "date = '2031-05-06'
        machines.app.run = 'date +%F; sleep 1; echo certificate is not yet valid; exit 1'";
    let project = Project::new("date", config);
    let expected = ["app 2031-05-06\n", "boots on 2031-05-06", "a later `date`"];
    project.run_calm_with_logs().has(exit::CRASH, &expected);
    project.edit_config("2031", "2032");
    project.run("replay latest --exact --logs -").has(exit::CRASH, &expected);
    project.edit_config("05-06", "02-30");
    project.run_calm_with_logs().has(exit::BAD_INPUT, &["protosim.toml:1:", "expected a day"]);
}
