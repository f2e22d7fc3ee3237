//! Finds the symptoms of a real run in the exits, the logs and the JUnit XML of its containers.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::time::SystemTime;

use protosim_cluster::config::MachineConfig;
use protosim_cluster::machine::output::cause_of_exit;
use protosim_containers::compose::Restart;
use protosim_engine::engine::NodeIndex;
use protosim_workloads::suite::failed_tests;

use super::Attempt;
use crate::api::{encode, items, text};
use crate::symptom::{SIGNALLED, Symptom};

/// No restart policy excuses `SIGILL`, `SIGBUS`, `SIGFPE` or `SIGSEGV`.
const FATAL_SIGNALS: [u8; 4] = [4, 7, 8, 11];

/// How much of a container's history has been looked at.
#[derive(Default)]
pub(super) struct Judged {
    lives: usize,
    /// The lines of the next life.
    lines: usize,
    failures: u32,
}

fn is_excused(machine: &MachineConfig, code: u8, failures: u32) -> bool {
    if FATAL_SIGNALS.contains(&code.wrapping_sub(SIGNALLED)) {
        return false;
    }
    match machine.restart_policy() {
        Restart::Always => true,
        Restart::OnFailure(limit) => failures <= limit,
        Restart::Never => false,
    }
}

impl Attempt<'_> {
    pub(super) fn collect_symptoms(&mut self) {
        for node in (0..).map(NodeIndex::new).take(self.project.machines.len()) {
            while let Some((code, lines)) = self.next_exit(node) {
                self.judge_exit(node, code, &lines);
            }
        }
    }

    /// Checks new log lines. Returns the code and the lines of an exit that no fault has caused.
    fn next_exit(&mut self, node: NodeIndex) -> Option<(u8, Vec<String>)> {
        let machine = &self.project.machines[node.index()];
        let judged = self.judged.entry(node).or_default();
        let live = self.project.live.lock();
        loop {
            let life = live.run.lives.get(&node)?.get(judged.lives)?;
            for pattern in &machine.forbidden {
                if life.lines[judged.lines..].iter().any(|line| pattern.is_match(line)) {
                    self.symptoms.push(Symptom::ForbiddenLine {
                        group: machine.group.clone(),
                        pattern: pattern.to_string(),
                    });
                }
            }
            judged.lines = life.lines.len();
            let code = life.exit_code?;
            if !life.has_all_lines {
                return None;
            }
            judged.lives += 1;
            judged.lines = 0;
            if !life.is_signalled {
                judged.failures += u32::from(code != 0);
                return Some((code, life.lines.clone()));
            }
        }
    }

    fn judge_exit(&mut self, node: NodeIndex, code: u8, lines: &[String]) {
        let machine = &self.project.machines[node.index()];
        if machine.is_client() {
            self.suites.remove(node);
            // A runner that exits with 0 may have retried a failed test.
            let output = if code == 0 { &[] } else { lines };
            let reports = fs::read_to_string(self.project.scratch.path().join(&machine.name));
            let tests = failed_tests(&reports.unwrap_or_default(), &self.written_xml(node), output);
            self.symptoms.extend(tests.into_iter().map(Symptom::TestFails));
            if code != 0 {
                self.symptoms.push(Symptom::of_suite(code, lines));
            }
        } else if code != 0 && !is_excused(machine, code, self.judged[&node].failures) {
            let cause = cause_of_exit(lines);
            self.symptoms.push(Symptom::Exits { group: machine.group.clone(), code, cause });
        }
    }

    /// The XML files that a suite has written, in its own layer, in volumes or in bind mounts.
    fn written_xml(&self, node: NodeIndex) -> Vec<String> {
        let api = &self.project.api;
        let container = self.project.container(node);
        let mut texts = Vec::new();
        find_xml(&self.project.binds.copies, SystemTime::now() - self.began.elapsed(), &mut texts);

        let changes = api.get(&format!("/containers/{container}/changes")).unwrap_or_default();
        let files = items(&changes).iter().map(|change| text(&change["Path"]));
        let details = api.inspect(&container).unwrap_or_default();
        let volumes = items(&details["Mounts"]).iter().filter(|mount| mount["Type"] == "volume");
        let volumes = volumes.map(|mount| text(&mount["Destination"]));
        for path in files.filter(|path| path.ends_with(".xml")).chain(volumes) {
            let request = format!("/containers/{container}/archive?path={}", encode(path));
            let Ok(stream) = api.open("GET", &request, &[]) else { continue };
            for mut entry in tar::Archive::new(stream).entries().into_iter().flatten().flatten() {
                let mut contents = String::new();
                if entry.path_bytes().ends_with(b".xml")
                    && entry.read_to_string(&mut contents).is_ok()
                {
                    texts.push(contents);
                }
            }
        }
        texts
    }
}

fn find_xml(directory: &Path, since: SystemTime, texts: &mut Vec<String>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        let path = entry.path();
        if metadata.is_dir() {
            find_xml(&path, since, texts);
        } else if metadata.is_file()
            && path.extension().is_some_and(|extension| extension == "xml")
            && metadata.modified().is_ok_and(|modified| modified >= since)
        {
            texts.extend(fs::read_to_string(path));
        }
    }
}
