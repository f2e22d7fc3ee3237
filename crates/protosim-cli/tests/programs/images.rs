//! Container images and their cache. Its last test needs Buildah, Skopeo and `docker-registry`.
//!
//! In the scripts that build images, `programs` copies programs of the host into `files/`, `layer`
//! turns that directory into the next layer, and `commit` writes the image with its settings.

use crate::support::{Project, exit};

const FILE: &str = "parameters.image = 'oci:image'\nmachines.box.image = '{image}'";

#[test]
fn machine_sees_all_layers_with_their_owners_and_settings() {
    let project = Project::new("layers", FILE);
    project.build_image(
        r#"programs sh id stat mv rm rmdir cat
        cd files; mkdir etc old opaque; touch old/a old/b opaque/a; ln -s /old link
        echo app:x:7:8::/home:/bin/sh >etc/passwd; echo staff:x:50:app >etc/group
        cd ..; layer
        cd files; mkdir -p old opaque/sub; touch old/.wh.a opaque/.wh..wh..opq opaque/sub/b
        echo first >old/text; chmod 640 old/text; ln old/text old/twin
        echo 'echo $1 $WORD $HOME $PWD $(id -G) /old/* /opaque/*; stat -c "%u:%g %a" twin /bin
            echo second >>text; mv text moved; rm b; echo $(cat moved) *
            rmdir /opaque/sub; echo >/etc/new; exit 0' >main
        cd ..; layer --owner=7 --group=9
        commit '"Entrypoint": ["sh", "/main"], "Cmd": ["hello"], "Env": ["WORD=world"],
            "User": "app", "WorkingDir": "/link"'"#,
    );
    // The second run shows that the first has not changed the cache.
    for _ in 0..2 {
        project.run_calm_with_logs().has_in_order(&[
            "hello world /home /old 8 50 /old/b /old/text /old/twin /opaque/sub\n",
            "7:9 640",
            "0:0 755",
            "box first second moved twin\n",
            "Directory not empty",
            "/etc/new: Permission denied",
        ]);
    }
    let hash = |cache: &str| {
        let variables = [("XDG_CACHE_HOME", &*project.directory.join(cache))];
        project.run_with(&variables, "run --seed 3 --format json").trace_hash()
    };
    assert_eq!(hash("target/cache"), hash("target/elsewhere"));
}

#[test]
fn emptied_file_in_the_cache_is_unpacked_again() {
    let project = Project::new("damaged", FILE);
    project.build_image(
        r#"programs sh; echo 'echo intact' >files/main; layer; commit '"Cmd": ["sh", "/main"]'"#,
    );
    project.run_calm_with_logs().lacks("is damaged");
    project.shell("truncate --size 0 target/cache/protosim/images/*/root/main");
    project.run_calm_with_logs().has_in_order(&["is damaged: unpacking it again"]);
    project.run_calm_with_logs().has_in_order(&["box intact"]);
}

#[test]
fn layers_write_only_into_the_cache() {
    let project = Project::new("contained", FILE);
    project.build_image(
        r#"mkdir outside; touch outside/kept; programs sh; ln -s "$PWD/outside" files/link; layer
        touch files/a files/b files/c files/d
        layer --transform "s|^./a|link/a|;s|^./b|$PWD/outside/b|;s|^./c|link/.wh.kept|" \
            --transform "s|^./d|../../../../../../outside/d|"
        commit '"Cmd": ["sh", "-c", "echo /link/* /outside/*"]'"#,
    );
    project.run_calm_with_logs().has(exit::OK, &["box /link/a /link/b /outside/d\n"]);
    assert_eq!(project.shell("ls -A outside").text, "kept\n");
}

#[test]
fn unusable_image_is_an_error_and_leaves_the_cache_valid() {
    const BUILD: &str = r#"programs true; layer; commit '"Cmd": ["true"]'"#;
    const LAYER: &str = "$(ls -S image/blobs/*/* | head -1)";
    let project = Project::new("unusable", FILE);
    for (damage, image, error) in [
        (
            format!("echo x | dd of={LAYER} seek=99 conv=notrunc"),
            "oci:image",
            "layer 1: wrong digest",
        ),
        (format!("truncate -s 99999 {LAYER}"), "oci:image", "layer 1: wrong digest"),
        (format!("rm {LAYER}"), "oci:image", "it is incomplete"),
        ("sed -i s/true/echo/ $(grep -Il Cmd image/blobs/*/*)".into(), "oci:image", "wrong digest"),
        ("architecture=s390x; commit".into(), "oci:image", "built for linux/s390x"),
        ("tar -cf tar -C image .; truncate -s 99999 tar".into(), "oci-archive:tar", "truncated"),
        (String::new(), "oci:missing", "No such file"),
        (String::new(), "oci:image:v2", "does not name exactly one image"),
    ] {
        project.build_image(&format!("{BUILD}; {damage}"));
        project
            .run(&format!("run --seed 0 --set image={image}"))
            .has(exit::BAD_INPUT, &["protosim.toml:2:", error, "hint:"]);
        assert_eq!(project.shell("find target/cache/protosim -mindepth 2").text, "");
    }
    project.run_calm_with_logs().exits(exit::OK);
}

#[test_kind::needs(buildah, registry)]
fn images_of_real_tools_run_from_each_source() {
    let project = Project::new("real", FILE);
    project.build_image("programs echo");
    project.shell(include_str!("sources.sh")).exits(exit::OK);
}
